//go:build unix

package secretfile

import (
	"io/fs"
	"syscall"
)

// exposed reports whether a file's mode is too open for Owner or OwnerOrRootGroup.
func exposed(info fs.FileInfo, access Access) bool {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok && stat.Uid == 0 && access == OwnerOrRootGroup {
		return info.Mode().Perm()&0o037 != 0
	}
	return info.Mode().Perm()&0o077 != 0
}
