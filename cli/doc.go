// Package cli assembles the command groups into the creto root command and runs it.
//
// This folder holds the command groups, each under its product's name, and what they share. Its
// packages may import the layers from internal to setup, as docs/architecture.md orders them.
package cli
