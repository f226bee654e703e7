// Package docs tests the documentation: links lead to existing headings, guarantees name existing
// tests, and the commands of the README and the guides run as written.
//
// Apart from [FencedScript], it has only tests. test/demo runs the README's install commands.
package docs
