package gvisor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/creto-systems/creto/sandbox/daemon/driver"
	"github.com/creto-systems/creto/sandbox/kind"
)

const (
	channelFD = 3
	oomFD     = 4
	// containerID is short to fit the path of runsc's socket. Each instance has its own state.
	containerID = "c"
	// exitGrace is how long runsc may take to reap the killed sandbox before it is killed too.
	exitGrace = 2 * time.Second
)

type instance struct {
	bundle  *driver.Bundle
	channel *os.File
	runtime kind.Runtime
	runsc   *exec.Cmd

	done   chan struct{}
	end    kind.End // set before done is closed
	detail string

	mu        sync.Mutex
	destroyed bool
}

// Start returns while the instance is still booting.
func (d *gvisor) Start(ctx context.Context, spec driver.Spec) (driver.Instance, error) {
	p, err := d.programs()
	if err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	bundle, err := driver.NewBundle(d.owner, spec)
	if err != nil {
		return nil, err
	}
	options := driver.OCIOptions{
		Rootfs: bundle.Rootfs, Init: p.init, Cgroup: bundle.Cgroup.Path(), ChannelFD: channelFD, OOMFD: oomFD, WritableRoot: !spec.ReadOnly,
	}
	identity := slices.Concat(p.digests, flags(spec.Resources))
	i := &instance{
		bundle: bundle, done: make(chan struct{}),
		runtime: kind.Runtime{Name: "runsc", Version: p.version, Config: driver.ConfigDigest(spec, options, identity...)},
	}
	config, err := json.Marshal(driver.OCISpec(spec, options))
	if err == nil {
		err = os.WriteFile(filepath.Join(bundle.Dir, "config.json"), config, 0o600)
	}
	if err == nil {
		err = bundle.Cgroup.KillAllOnOOM()
	}
	if err == nil {
		err = i.start(p.runsc, spec.Resources)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("start runsc: %w", err), bundle.Destroy(context.WithoutCancel(ctx)))
	}
	return i, nil
}

func socketPair() (near, far *os.File, err error) {
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC|syscall.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, nil, err
	}
	return os.NewFile(uintptr(pair[0]), "channel"), os.NewFile(uintptr(pair[1]), "channel"), nil
}

func (i *instance) start(runsc string, limits kind.Resources) error {
	channel, far, err := socketPair()
	if err != nil {
		return err
	}
	defer far.Close()
	// The OOM killer has its own socket, so that its requests never wait behind a file transfer.
	killer, farKiller, err := socketPair()
	if err != nil {
		channel.Close()
		return err
	}
	defer farKiller.Close()

	i.channel = channel
	i.runsc = exec.Command(runsc, append(flags(limits),
		"--root="+i.bundle.Dir, "run", "--bundle="+i.bundle.Dir,
		fmt.Sprint("--pass-fd=3:", channelFD), fmt.Sprint("--pass-fd=4:", oomFD), containerID,
	)...)
	stderr := &driver.Stderr{}
	i.runsc.Stderr, i.runsc.ExtraFiles = stderr, []*os.File{far, farKiller}
	i.runsc.Env, i.runsc.Dir = []string{}, "/" // the node's environment can hold credentials
	i.runsc.WaitDelay = exitGrace
	// runsc stays attached and passes the death signal on to the sandbox. The session keeps a
	// Ctrl-C for the node from ending sandboxes before their final sample.
	i.runsc.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}

	started := make(chan error)
	go func() {
		defer killer.Close()
		// The death signal is sent when the thread that started runsc exits.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := i.runsc.Start()
		if started <- err; err != nil {
			return
		}
		_ = i.runsc.Wait() // ProcessState has the result
		i.bundle.Cgroup.Kill()
		i.end, i.detail = kind.EndMemory, "killing a process did not free memory in time"
		if !i.bundle.Cgroup.OOMKilled() {
			i.end, i.detail = kind.EndCrashed, stderr.DescribeExit("runsc", i.runsc.ProcessState)
		}
		close(i.done)
	}()
	if err := <-started; err != nil {
		i.channel.Close()
		return err
	}
	monitor := &memoryMonitor{group: i.bundle.Cgroup, limits: limits, killer: killer, done: i.done}
	go monitor.run()
	return nil
}

func (i *instance) Channel() io.ReadWriteCloser { return i.channel }
func (i *instance) Runtime() kind.Runtime       { return i.runtime }
func (i *instance) Usage() driver.Usage         { return i.bundle.Cgroup.Usage() }
func (i *instance) Done() <-chan struct{}       { return i.done }

func (i *instance) Cause() (end kind.End, detail string) {
	select {
	case <-i.done:
		return i.end, i.detail
	default:
		return end, ""
	}
}

func (i *instance) Destroy(ctx context.Context) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.destroyed {
		return nil // another instance may have the name by now
	}
	i.channel.Close()
	// A booting runsc can still add processes to the cgroup.
	deadline := time.Now().Add(exitGrace)
	for running := true; running; {
		i.bundle.Cgroup.Kill()
		if time.Now().After(deadline) {
			_ = i.runsc.Process.Kill()
		}
		select {
		case <-i.done:
			running = false
		case <-ctx.Done():
			_ = i.runsc.Process.Kill()
			return fmt.Errorf("wait for runsc to exit: %w", ctx.Err())
		case <-time.After(20 * time.Millisecond):
		}
	}
	err := i.bundle.Destroy(ctx)
	i.destroyed = err == nil
	return err
}
