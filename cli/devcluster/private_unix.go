//go:build unix

package devcluster

import (
	"fmt"
	"os"
	"syscall"
)

// checkPrivate checks that this user owns the file and that no other user can write to it.
func checkPrivate(f *os.File) error {
	info, err := f.Stat()
	switch {
	case err != nil:
		return err
	case owner(info) != os.Geteuid():
		return fmt.Errorf("%s belongs to another user", f.Name())
	case info.Mode().Perm()&0o022 != 0:
		return fmt.Errorf("%s is writable by other users", f.Name())
	}
	return nil
}

// checkMayCreateIn keeps root, run by sudo with the caller's HOME, from creating directories there
// that the caller could not use.
func checkMayCreateIn(dir string) error {
	info, err := os.Stat(dir)
	if err == nil && os.Geteuid() == 0 && owner(info) != 0 {
		return fmt.Errorf("%s belongs to another user", dir)
	}
	return err
}

func owner(info os.FileInfo) int { return int(info.Sys().(*syscall.Stat_t).Uid) }
