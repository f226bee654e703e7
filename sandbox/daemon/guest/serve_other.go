//go:build !linux

package guest

import (
	"errors"
	"io"
)

// Serve runs the guest side, which needs Linux.
func Serve(io.ReadWriteCloser, Config) error { return errors.New("sandboxes run only on Linux") }
