// Package cli tests the "creto sandbox" commands on real gVisor.
package cli
