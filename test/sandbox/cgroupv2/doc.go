// Package cgroupv2 tests sandbox nodes on cgroup v2, whichever version the host has. It boots
// Debian's kernel and the host's systemd in QEMU, without KVM and without a network device.
package cgroupv2
