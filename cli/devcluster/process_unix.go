//go:build unix

package devcluster

import (
	"os"
	"os/exec"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// Detach makes cmd start in its own session, without a terminal. It gets stdin because a flag may
// name it as a file; see HoldInherited.
func Detach(cmd *exec.Cmd, stdin *os.File) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if stdin != nil {
		cmd.Stdin = stdin
	}
}

// HoldInherited keeps the file descriptors that this process inherited from its own children. They
// stay open for arguments such as --prices <(...). The returned function closes them and standard
// input, so that no pipe of the caller stays open.
func HoldInherited() (release func() error) {
	names, _ := os.ReadDir("/dev/fd") // without it, only standard input is released
	var inherited []int
	for _, name := range names {
		fd, err := strconv.Atoi(name.Name())
		if err != nil || fd <= 2 {
			continue
		}
		// Go sets close-on-exec on everything that it opens.
		if flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0); err == nil && flags&unix.FD_CLOEXEC == 0 {
			unix.CloseOnExec(fd)
			inherited = append(inherited, fd)
		}
	}
	return func() error {
		for _, fd := range inherited {
			unix.Close(fd)
		}
		null, err := os.Open(os.DevNull)
		if err != nil {
			return err
		}
		defer null.Close()
		return unix.Dup2(int(null.Fd()), 0)
	}
}
