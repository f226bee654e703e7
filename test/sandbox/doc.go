// Package sandbox tests long-lived sandboxes from the SDK to real gVisor, in a network namespace
// that has only loopback. Package sandboxtest is the harness.
package sandbox
