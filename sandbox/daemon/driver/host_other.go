//go:build !linux

package driver

func (*Bundle) mount(Rootfs) error { return errNotLinux }
func (*Cgroup) watchOOM() error    { return errNotLinux }
func detach(string)                {}
