package sandboxtest

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"time"
)

// Process is a running creto command whose output goes to a file.
type Process struct {
	*os.Process
	Log string

	done chan struct{}
	err  error
}

func startProcess(cmd *exec.Cmd, log string) (*Process, error) {
	f, err := os.OpenFile(log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	cmd.Stdout, cmd.Stderr = f, f
	stopWithParent(cmd)
	p, started := &Process{Log: log, done: make(chan struct{})}, make(chan error)
	go func() {
		runtime.LockOSThread() // the death signal is sent when this thread exits
		defer close(p.done)
		err := cmd.Start()
		if started <- err; err == nil {
			p.err = cmd.Wait()
		}
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	p.Process = cmd.Process
	return p, nil
}

// Exited reports whether the process has ended.
func (p *Process) Exited() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// Stop sends SIGTERM, and returns an error unless the process exits with 0.
func (p *Process) Stop() error {
	_ = p.Signal(syscall.SIGTERM)
	select {
	case <-p.done:
	case <-time.After(patience):
		p.Crash()
	}
	if p.err != nil {
		return fmt.Errorf("%w\n%s", p.err, p.Tail())
	}
	return nil
}

// Crash sends SIGKILL and waits for the end of the process.
func (p *Process) Crash() {
	_ = p.Kill()
	<-p.done
}

// Tail returns the end of the log.
func (p *Process) Tail() string {
	text, _ := os.ReadFile(p.Log)
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return strings.Join(lines[max(0, len(lines)-40):], "\n")
}
