// Package sandbox tests long-lived sandboxes from the SDK to real gVisor, in a network namespace
// that has only loopback. Package sandboxtest is the harness.
//
// The long lane adds Claude Code, npm and git (package egress), and cgroup v2 in QEMU (package
// cgroupv2).
package sandbox
