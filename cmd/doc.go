// Package cmd holds the programs' entry points, and nothing that another package could use. Its
// packages may import the folders from internal to cli in docs/architecture.md, and light packages
// of later ones.
package cmd
