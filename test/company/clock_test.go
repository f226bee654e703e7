//go:build linux

package company

import (
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/creto-systems/creto/test/lane"
)

var errNoSeccomp = errors.New("an unsynchronized clock needs seccomp")

// startUnsynchronized starts a command in which adjtimex fails. A node then treats its clock as
// unsynchronized, whatever the state of the host's clock.
func startUnsynchronized(t testing.TB, cmd *exec.Cmd) error {
	t.Helper()
	started := make(chan error)
	go func() {
		runtime.LockOSThread()
		err := denyAdjtimex()
		if err == nil {
			err = cmd.Start()
		}
		started <- err
		// The thread keeps its filter, so no other goroutine may use it. It must not exit either,
		// because Pdeathsig would kill the processes that it started.
		select {}
	}()
	err := <-started
	if errors.Is(err, errNoSeccomp) {
		lane.Missing(t, "%v", err)
	}
	return err
}

// denyAdjtimex makes adjtimex fail in the calling thread and in the processes that it starts.
func denyAdjtimex() error {
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the system call's number
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_ADJTIMEX, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("%w: %w", errNoSeccomp, err)
	}
	_, _, errno := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return fmt.Errorf("%w: %w", errNoSeccomp, errno)
	}
	return nil
}
