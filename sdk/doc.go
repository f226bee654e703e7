// Package sdk holds the client libraries for Go, Python and TypeScript. Its packages may import the
// folders from internal to ledger in docs/architecture.md, and light packages of later ones.
package sdk
