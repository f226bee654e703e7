package cgroups

import "syscall"

// delegated reports whether systemd has marked dir as the group of a unit with Delegate=.
func delegated(dir string) bool {
	for _, name := range []string{"trusted.delegate", "user.delegate"} {
		var value [1]byte
		if _, err := syscall.Getxattr(dir, name, value[:]); err == nil && value[0] == '1' {
			return true
		}
	}
	return false
}
