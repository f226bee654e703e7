// Package cli assembles the command groups into the creto root command and runs it.
package cli
