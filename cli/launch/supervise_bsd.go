//go:build unix && !linux

package launch

import (
	"syscall"

	"golang.org/x/sys/unix"
)

const getTermios = unix.TIOCGETA

// dieWithParent returns no attributes, because macOS has none for it.
func dieWithParent() *syscall.SysProcAttr { return nil }
