package guest

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"path"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/sys/unix"
)

var errNotRegular = errors.New("not a regular file")

func fileError(action, name string, err error) *Error {
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		err = pathErr.Err
	}
	if err == nil {
		return nil
	}
	switch errno, _ := errors.AsType[unix.Errno](err); errno {
	case unix.ENOENT:
		if strings.ContainsRune(name, unicode.ReplacementChar) { // how a listing shows invalid bytes
			return errorf(FileError, "%s %s: the name is not valid UTF-8; rename or archive the file with a command", action, name)
		}
		return errorf(NoFile, "%s %s: %v", action, name, err)
	case unix.ENOSPC, unix.EDQUOT:
		return errorf(DiskLimit, "%s %s: the sandbox's disk limit is reached; delete files or raise the limit", action, name)
	case unix.EROFS:
		return errorf(ReadOnly, "%s %s: read-only file system; write below %s or /tmp", action, name, Home)
	}
	return errorf(FileError, "%s %s: %v", action, name, err)
}

// openRegular opens a file without blocking on a FIFO or acquiring a terminal.
func openRegular(name string, flags int, offset uint64) (*os.File, error) {
	if offset > math.MaxInt64-2*MaxChunk {
		return nil, errors.New("the offset is too large")
	}
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return nil, errNotRegular
	}
	// If the file is replaced after the check, positioned reads and writes fail on what cannot seek.
	return os.OpenFile(name, flags|unix.O_NONBLOCK|unix.O_NOCTTY, 0o600)
}

func readFile(name string, offset uint64) ([]byte, *Error) {
	f, err := openRegular(name, os.O_RDONLY, offset)
	if err != nil {
		return nil, fileError("read", name, err)
	}
	defer f.Close()
	// Files in /proc have no size, so one more byte tells whether the chunk is the last.
	data, err := io.ReadAll(io.NewSectionReader(f, int64(offset), MaxChunk+1))
	if err != nil {
		return nil, fileError("read", name, err)
	}
	n := min(len(data), MaxChunk)
	return dataFrames(data[:n], n == len(data)), nil
}

func dataFrames(data []byte, eof bool) []byte {
	return appendFrame(appendMessage(nil, reply{Count: len(data), EOF: eof}), frameData, data)
}

func writeFile(name string, offset uint64, data []byte, mode uint32) *Error {
	return changeError("write", name, write(name, offset, data, fs.FileMode(mode).Perm()))
}

// changeError is fileError for an action that needs a writable file system.
func changeError(action, name string, err error) *Error {
	if errors.Is(err, unix.EACCES) && onReadOnlyMount(name) {
		err = unix.EROFS // kernels differ in which of the two they check first
	}
	return fileError(action, name, err)
}

// modeFor returns the requested mode, or else that of the existing file, or else the default.
func modeFor(name string, requested fs.FileMode) fs.FileMode {
	if requested != 0 {
		return requested
	}
	if info, err := os.Stat(name); err == nil {
		return info.Mode().Perm()
	}
	return 0o644
}

func write(name string, offset uint64, data []byte, mode fs.FileMode) error {
	flags := os.O_WRONLY
	if offset == 0 {
		flags, mode = flags|os.O_CREATE|os.O_TRUNC, modeFor(name, mode)
		dir, _ := path.Split(name)
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
	}
	f, err := openRegular(name, flags, offset)
	if errors.Is(err, unix.EACCES) {
		// An earlier chunk may have set a mode without write permission.
		if info, statErr := os.Stat(name); statErr == nil && os.Chmod(name, 0o600) == nil {
			mode = cmp.Or(mode, info.Mode().Perm())
			f, err = openRegular(name, flags, offset)
		}
	}
	if err != nil {
		return err
	}
	defer f.Close()
	if mode != 0 {
		if err := f.Chmod(mode); err != nil {
			return err
		}
	}
	_, err = f.WriteAt(data, int64(offset))
	return err
}

func onReadOnlyMount(name string) bool {
	var stat unix.Statfs_t
	for unix.Statfs(name, &stat) != nil && name != "/" {
		name = path.Dir(name)
	}
	return stat.Flags&unix.ST_RDONLY != 0
}

func listFiles(name string) ([]byte, *Error) {
	dir, err := os.OpenFile(name, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, fileError("list", name, err)
	}
	defer dir.Close()
	entries, err := dir.Readdir(MaxEntries + 1)
	if err != nil && err != io.EOF {
		return nil, fileError("list", name, err)
	}
	if len(entries) > MaxEntries {
		return nil, errorf(FileError, "list %s: more than %d entries; list it with a command", name, MaxEntries)
	}
	slices.SortFunc(entries, func(a, b fs.FileInfo) int { return cmp.Compare(a.Name(), b.Name()) })
	frames := appendMessage(nil, reply{Count: len(entries)})
	for _, e := range entries {
		frames = appendMessage(frames, describe(e))
	}
	return frames, nil
}

var fileTypes = map[fs.FileMode]string{0: "file", fs.ModeDir: "directory", fs.ModeSymlink: "symlink"}

func describe(info fs.FileInfo) File {
	return File{Name: info.Name(), Type: cmp.Or(fileTypes[info.Mode().Type()], "other"), Size: uint64(info.Size()), Mode: uint32(info.Mode().Perm())}
}
