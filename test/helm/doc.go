// Package helm tests the chart in deploy/helm/creto and its guide. The API server and the
// StatefulSet controller are real. In place of a kubelet, the test runs each pod's containers as
// local processes in a chroot, on loopback addresses.
//
// The long lane adds a real kubelet under QEMU.
package helm
