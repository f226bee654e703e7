package guest

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"sync"
	"time"
)

// uploadTimeout is how long an upload is kept after its last call. It frees the space of an upload
// whose client has died.
const uploadTimeout = 10 * time.Minute

var (
	errUploadGap      = errors.New("the upload has expired, or a chunk is missing; start it again")
	errUploadCanceled = errors.New("the upload was canceled")
)

// uploads collects each upload in a temporary file, and renames that once it is complete.
type uploads struct {
	mu   sync.Mutex
	byID map[string]*upload
}

// An upload outlives its end, so that a repeated or late call gets the result and writes nothing.
type upload struct {
	target string
	file   *os.File // nil before the first chunk and after the end
	size   uint64
	ended  bool
	err    error
	expiry *time.Timer
}

func (us *uploads) write(name string, c Chunk) *Error {
	us.mu.Lock()
	defer us.mu.Unlock()
	u := us.byID[c.Upload]
	if u == nil {
		u = new(upload)
		if whole := c.Offset == 0 && c.Last; !whole { // a whole file can simply be written again
			us.add(c.Upload, u)
		}
	} else {
		u.expiry.Reset(uploadTimeout)
	}
	if c.Cancel {
		u.end(errUploadCanceled)
		return nil
	}
	if !u.ended {
		if err := u.write(name, c); err != nil || c.Last {
			u.end(err)
		}
	}
	return changeError("write", name, u.err)
}

func (us *uploads) add(id string, u *upload) {
	us.byID[id] = u
	u.expiry = time.AfterFunc(uploadTimeout, func() {
		us.mu.Lock()
		defer us.mu.Unlock()
		u.end(errUploadGap)
		if us.byID[id] == u {
			delete(us.byID, id)
		}
	})
}

func (u *upload) write(name string, c Chunk) error {
	if c.Offset > u.size {
		return errUploadGap
	}
	if u.file == nil {
		if err := u.create(name); err != nil {
			return err
		}
	}
	if _, err := u.file.WriteAt(c.Data, int64(c.Offset)); err != nil {
		return err
	}
	u.size = max(u.size, c.Offset+uint64(len(c.Data)))
	if !c.Last {
		return nil
	}
	err := u.file.Chmod(modeFor(u.target, fs.FileMode(c.Mode).Perm()))
	// Close first: a program cannot be executed while it is open for writing.
	if err := cmp.Or(err, u.file.Close()); err != nil {
		return err
	}
	if err := os.Rename(u.file.Name(), u.target); err != nil {
		return errors.Unwrap(err) // without the temporary name
	}
	u.file = nil
	return nil
}

// create makes the temporary file beside the file that name is or links to.
func (u *upload) create(name string) (err error) {
	if target, err := filepath.EvalSymlinks(name); err == nil {
		name = target
	}
	dir, _ := path.Split(name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return errNotRegular
	}
	u.target = name
	u.file, err = os.CreateTemp(dir, ".creto-upload-")
	return err
}

// end records the first result, and removes the temporary file if it is still there.
func (u *upload) end(err error) {
	if u.ended {
		return
	}
	if u.file != nil {
		u.file.Close()
		_ = os.Remove(u.file.Name()) // a command may have removed it
	}
	u.file, u.ended, u.err = nil, true, err
}
