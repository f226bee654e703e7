package batch

import (
	"fmt"
	"io"
	"os"
	"runtime"

	"github.com/gofrs/flock"
)

// lockFile takes the lock of a file, which the process holds until Close or its end.
func lockFile(path string) (io.Closer, error) {
	if runtime.GOOS == "windows" {
		return nil, fmt.Errorf("sandbox nodes need Linux, this is %s", runtime.GOOS)
	}
	lock := flock.New(path, flock.SetFlag(os.O_RDWR|os.O_CREATE))
	switch locked, err := lock.TryLock(); {
	case err != nil:
		return nil, err
	case !locked:
		return nil, fmt.Errorf("lock %s: %w", path, ErrSpoolLocked)
	}
	return lock, nil
}
