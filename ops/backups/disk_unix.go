//go:build unix

package backups

import "syscall"

// SameFileSystem reports whether two existing directories are on one file system.
func SameFileSystem(a, b string) bool {
	var statA, statB syscall.Stat_t
	return syscall.Stat(a, &statA) == nil && syscall.Stat(b, &statB) == nil && statA.Dev == statB.Dev
}
