package guest

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// maxRenames is how many request IDs the guest remembers.
const maxRenames = 1024

// chdir makes a directory the default for commands and relative paths. A relative name starts at
// Home, so that a repeated call has the same result.
func (srv *server) chdir(name string, needWrite bool) *Error {
	if !path.IsAbs(name) && !strings.HasPrefix(name+"/", "~/") {
		name = "~/" + name
	}
	dir, access := srv.resolve(name), uint32(unix.X_OK)
	if needWrite {
		access |= unix.W_OK
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return changeError("create", dir, err)
	}
	err := unix.Access(dir, access)
	if err == nil && needWrite && onReadOnlyMount(dir) {
		err = unix.EROFS
	}
	if err == nil {
		srv.workDir.Store(new(path.Clean(srv.absolute(name))))
	}
	return fileError("enter working directory", dir, err)
}

func statFile(name string) ([]byte, *Error) {
	info, err := os.Lstat(name)
	if errors.Is(err, unix.ENOTDIR) {
		err = unix.ENOENT
	}
	if err != nil {
		return nil, fileError("stat", name, err)
	}
	return appendMessage(nil, reply{File: describe(info)}), nil
}

func removeFile(name string, recursive bool) *Error {
	if base := path.Base(name); base == "/" || base == "." || base == ".." {
		return errorf(FileError, "remove %s: the path must end with a name", name)
	}
	remove := os.Remove
	if recursive {
		remove = os.RemoveAll
	}
	if err := remove(name); !errors.Is(err, fs.ErrNotExist) {
		return changeError("remove", name, err)
	}
	return nil
}

// renames remembers the latest successful requests, so that they can be repeated.
type renames struct {
	mu   sync.Mutex
	done []string
}

func (rs *renames) rename(id, from, to string) *Error {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if slices.Contains(rs.done, id) {
		return nil
	}
	if _, err := os.Lstat(from); err != nil {
		return fileError("rename", from, err)
	}
	parent, _ := path.Split(strings.TrimRight(to, "/"))
	err := os.MkdirAll(parent, 0o755)
	if err == nil {
		err = unix.Rename(from, to)
	}
	switch err {
	case nil:
		rs.done = append(rs.done[max(0, len(rs.done)+1-maxRenames):], id)
	case unix.EXDEV:
		err = errors.New("the paths are on different file systems; run mv instead")
	}
	return changeError("rename "+from+" to", to, err)
}
