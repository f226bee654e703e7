// Package proto holds the API definitions and the code that is generated from them. Its packages may
// import the layers from internal to nhi, as docs/architecture.md orders them.
package proto
