//go:build unix

package githook

import (
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// publicDir returns the directory for the files that git's settings name. Git fails if it may not look for
// an included file, and skips hooks that it may not read, so a command under "sudo -E -u" needs them outside
// the home directory. A temporary stateDir gets no lasting directory.
func publicDir(stateDir string) string {
	dir := filepath.Join("/var/tmp", "creto-"+strconv.Itoa(os.Getuid()))
	if isTemporary(stateDir) || !preparePublicDir(dir) {
		return stateDir
	}
	return dir
}

// preparePublicDir reports whether only the user can write a directory, and programs can run from it.
func preparePublicDir(dir string) bool {
	_ = os.Mkdir(dir, 0o711) // it usually exists
	info, err := os.Lstat(dir)
	if err != nil || !info.IsDir() || info.Mode().Perm()&0o022 != 0 || int(info.Sys().(*syscall.Stat_t).Uid) != os.Getuid() {
		return false
	}
	// A cleaner never finds this file old. If it removed the directory, another user could put hooks there.
	keep, future := filepath.Join(dir, "keep"), time.Now().AddDate(10, 0, 0)
	return os.Chmod(dir, 0o711) == nil && os.WriteFile(keep, nil, 0o700) == nil && os.Chtimes(keep, future, future) == nil &&
		unix.Access(keep, unix.X_OK) == nil // it fails on a noexec mount
}
