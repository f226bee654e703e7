//go:build unix

package launch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"github.com/creto-systems/creto/internal/ctxtime"
)

// relayed are the signals that the program would have received in this process's place.
var relayed = []syscall.Signal{
	syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGUSR1, syscall.SIGUSR2,
	syscall.SIGALRM, syscall.SIGWINCH, syscall.SIGTSTP, syscall.SIGCONT,
}

// Supervise runs the program as a child in the same process group, so that it shares the terminal.
// It relays signals, and stops when the program stops. After the program ends it calls cleanUp, and
// then returns the exit code or dies from the same signal. The error can be [ErrHookMissing].
func (c *Command) Supervise(cleanUp func()) (exitCode int, err error) {
	status, err := c.supervise()
	if errors.Is(err, ErrHookMissing) && c.OnHookMissing != nil {
		c.OnHookMissing()
	}
	if c.OnEnd != nil {
		c.OnEnd()
	}
	c.removeTempFile()
	cleanUp()
	if err != nil {
		return 0, err
	}
	if !status.Signaled() {
		return status.ExitStatus(), nil
	}
	// A shell ends a loop only if its command died from SIGINT. For the other signals Go would print
	// a stack trace or do nothing, so they become the exit code that a shell reports.
	switch sig := status.Signal(); sig {
	case syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM, syscall.SIGKILL:
		if os.Getpid() != 1 {
			signal.Reset(sig)
			_ = syscall.Kill(os.Getpid(), sig)
			time.Sleep(time.Second) // another thread can receive it
		}
	}
	return 128 + int(status.Signal()), nil
}

func (c *Command) supervise() (syscall.WaitStatus, error) {
	path, err := exec.LookPath(c.Args[0])
	if err != nil {
		return 0, err
	}
	if err := c.startGitHook(); err != nil {
		return 0, fmt.Errorf("install git's hook: %w", err)
	}
	stopRelay, err := c.startBedrockRelay()
	if err != nil {
		return 0, err
	}
	defer stopRelay()
	signals := make(chan os.Signal, 4*len(relayed))
	for _, sig := range relayed {
		if !signal.Ignored(sig) { // the program inherits that, as under nohup
			signal.Notify(signals, sig)
		}
	}
	defer signal.Stop(signals)
	tty, _ := os.Open("/dev/tty") // nil without a controlling terminal
	defer tty.Close()

	restoreTerminal := saveTerminal(tty)

	runtime.LockOSThread() // Linux kills the program when the thread that started it ends
	defer runtime.UnlockOSThread()
	pid, err := syscall.ForkExec(path, c.Args, &syscall.ProcAttr{Env: c.environ(), Files: []uintptr{0, 1, 2}, Sys: dieWithParent()})
	if err != nil {
		return 0, fmt.Errorf("start %s: %w", path, err)
	}
	done := make(chan struct{})
	var relay sync.WaitGroup
	defer relay.Wait() // it uses tty
	defer close(done)
	relay.Go(func() {
		for {
			select {
			case <-done:
				return
			case sig := <-signals:
				if sig := sig.(syscall.Signal); !fromTerminal(tty, sig) {
					_ = syscall.Kill(pid, sig) // fails only if the program has ended
				}
			}
		}
	})
	if c.watch == nil {
		return wait(pid, tty != nil)
	}
	status, err := c.watch.waitFor(pid, tty != nil)
	if errors.Is(err, ErrHookMissing) {
		restoreTerminal()
	}
	return status, err
}

// saveTerminal returns a function that undoes what a full-screen program leaves behind when it is killed.
func saveTerminal(tty *os.File) (restore func()) {
	// These leave the alternate screen, show the cursor, and turn off paste, focus, mouse and key reports.
	const reset = "\x1b[?1049l\x1b[?25h\x1b[?2004l\x1b[?1004l\x1b[?1000l\x1b[?1003l\x1b[?1006l\x1b[<u\x1b[r\x1b[999B\n"
	if tty == nil {
		return func() {}
	}
	fd := int(tty.Fd())
	saved, err := term.GetState(fd)
	return func() {
		if now, nowErr := term.GetState(fd); err == nil && nowErr == nil && *now != *saved {
			_ = term.Restore(fd, saved) // the error that follows is printed in any case
			fmt.Fprint(os.Stderr, reset)
		}
	}
}

// killDelay is how long a program without the hook has to restore the terminal and end.
const killDelay = 2 * time.Second

// waitFor is wait for a program that is ended if it lacks the hook.
func (w *hookWatch) waitFor(pid int, jobControl bool) (syscall.WaitStatus, error) {
	running, ended := context.WithCancel(context.Background())
	missing := make(chan error, 1)
	go func() {
		err := w.wait(running)
		if err != nil && running.Err() == nil {
			_ = syscall.Kill(pid, syscall.SIGTERM) // fails only if the program has ended
			if ctxtime.Sleep(running, killDelay) == nil {
				_ = syscall.Kill(pid, syscall.SIGKILL)
			}
		}
		missing <- err
	}()
	status, err := wait(pid, jobControl)
	ended()
	if err := cmp.Or(<-missing, err); err != nil {
		return status, err
	}
	return status, cmp.Or(w.checkStart(w.isInDirectory), w.checkSettings(running)) // for a session shorter than one interval
}

// wait returns when the program has ended. With jobControl, this process stops whenever the program
// does, so that the shell takes the terminal back.
func wait(pid int, jobControl bool) (syscall.WaitStatus, error) {
	children := pid
	if os.Getpid() == 1 {
		children = -1 // a container's first process inherits orphans
	}
	for {
		var status syscall.WaitStatus
		got, err := syscall.Wait4(children, &status, syscall.WUNTRACED, nil)
		switch {
		case errors.Is(err, syscall.EINTR), err == nil && got != pid:
		case err != nil:
			return 0, fmt.Errorf("wait for the program: %w", err)
		case status.Exited(), status.Signaled():
			return status, nil
		case jobControl:
			_ = syscall.Kill(os.Getpid(), syscall.SIGSTOP)
		}
	}
}

// fromTerminal reports whether the terminal can have sent a signal, and so has also sent it to the
// program. Many programs quit at once on a second Ctrl-C. Go does not report a signal's sender.
func fromTerminal(tty *os.File, sig syscall.Signal) bool {
	if tty == nil || sig != syscall.SIGINT && sig != syscall.SIGQUIT && sig != syscall.SIGTSTP {
		return false
	}
	fd := int(tty.Fd())
	if foreground, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP); err != nil || foreground != syscall.Getpgrp() {
		return false
	}
	modes, err := unix.IoctlGetTermios(fd, getTermios)
	return err != nil || modes.Lflag&unix.ISIG != 0
}
