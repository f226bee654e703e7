// Package cli assembles the command groups into the creto root command and runs it.
//
// This folder holds the command groups, each under its product's name, and what they share. Its
// packages may import the folders from internal to setup in docs/architecture.md, and light packages
// of later ones.
package cli
