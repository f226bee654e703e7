// Package docs tests the documentation: links lead to existing headings, guarantees name existing
// tests, and the commands of the README and the guides run as written.
//
// Apart from [FencedScript], it has only tests. test/demo runs the README's install commands.
//
// TestKeycloak follows the sign-in guide with a real Keycloak, in a network namespace.
// TestMCPWithKeycloak uses it as an MCP server's authorization server, with three nodes.
package docs
