// Package sdk holds the client libraries for Go, Python and TypeScript. Its packages may import the
// layers from internal to ledger, as docs/architecture.md orders them.
package sdk
