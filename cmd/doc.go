// Package cmd holds the programs' entry points, and nothing that another package could use. Its
// packages may import the layers from internal to cli, as docs/architecture.md orders them.
package cmd
