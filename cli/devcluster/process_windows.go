package devcluster

import (
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/windows"
)

// Detach makes cmd start without a console. It gets stdin, unless that is the console, because a
// flag may name it as a file; see HoldInherited.
func Detach(cmd *exec.Cmd, stdin *os.File) {
	cmd.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.DETACHED_PROCESS | windows.CREATE_NEW_PROCESS_GROUP}
	if info, err := stdin.Stat(); err == nil && info.Mode()&os.ModeCharDevice == 0 {
		cmd.Stdin = stdin
	}
}

// HoldInherited returns a function that closes standard input. Package os/exec passes on no other
// handle of the caller.
func HoldInherited() (release func() error) { return os.Stdin.Close }
