package guest

import (
	"os"
	"os/signal"
	"runtime"
	"runtime/metrics"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

// child is a command's first process.
type child struct {
	pid      int
	terminal *os.File // the master side, or nil
	exitCode chan int
}

// children starts, signals and reaps processes.
type children struct {
	reapAll bool
	limit   uint64

	mu    sync.Mutex // held across fork, so that the reaper finds every child
	byID  map[uint64]*child
	byPID map[int]*child // not yet reaped
}

func newChildren(init bool, limit uint64) *children {
	c := &children{reapAll: init, limit: limit, byID: map[uint64]*child{}, byPID: map[int]*child{}}
	if !init {
		return c
	}
	// Commands run as the same user. This keeps them from opening the channel through /proc.
	_ = unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0)
	// Signals are caught and dropped, because commands would inherit ignored ones. Any signal
	// starts a round of reaping, so a full channel loses nothing.
	signals := make(chan os.Signal, 1)
	signal.Notify(signals)
	signal.Reset(unix.SIGURG) // the Go runtime's own, and frequent
	go func() {
		for range signals {
			for c.reap(-1, unix.WNOHANG) {
			}
		}
	}()
	if limit == 0 {
		reserveThreads() // last, because signal.Notify creates a varying number of threads
	}
	return c
}

// reserveThreads leaves idle threads with the Go runtime, which exits if it cannot create one.
// Commands can exhaust a process limit that they share with this process through a cgroup.
//
// Threads beyond ReservedThreads would count against the commands' limit. The runtime's own number
// depends on scheduling, so this adds one at a time and stops two short: a step can add several.
func reserveThreads() {
	var holders sync.WaitGroup
	locked, release := make(chan struct{}), make(chan struct{})
	for threadCount() < ReservedThreads-2 {
		holders.Go(func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			locked <- struct{}{}
			<-release
		})
		<-locked
	}
	close(release)
	holders.Wait()
}

func threadCount() uint64 {
	threads := []metrics.Sample{{Name: "/sched/threads/total:threads"}}
	metrics.Read(threads)
	return threads[0].Value.Uint64()
}

// reap waits for one process and reports whether there was one.
func (c *children) reap(pid, options int) bool {
	var status unix.WaitStatus
	reaped, err := unix.Wait4(pid, &status, options, nil)
	for err == unix.EINTR {
		reaped, err = unix.Wait4(pid, &status, options, nil)
	}
	if reaped <= 0 {
		return false
	}
	code := status.ExitStatus()
	if status.Signaled() {
		code = 128 + int(status.Signal())
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if ch := c.byPID[reaped]; ch != nil {
		delete(c.byPID, reaped)
		ch.exitCode <- code
	}
	return true
}

func (c *children) start(id uint64, program string, args []string, attr *syscall.ProcAttr, terminal *os.File) (*child, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	pid, err := c.forkExec(program, args, attr)
	if err != nil {
		return nil, err
	}
	ch := &child{pid: pid, terminal: terminal, exitCode: make(chan int, 1)}
	c.byID[id], c.byPID[pid] = ch, ch
	if !c.reapAll {
		go c.reap(pid, 0)
	}
	return ch, nil
}

// forkExec gives the child a lower RLIMIT_NPROC than this process has, so that the Go runtime can
// still create threads when commands have reached their limit. The child inherits the soft limit;
// the runtime retries if it needs a thread in that moment. A command that raises its soft limit
// gains only this process's reserve, and risks ending its own sandbox.
func (c *children) forkExec(program string, args []string, attr *syscall.ProcAttr) (int, error) {
	if c.limit == 0 {
		return syscall.ForkExec(program, args, attr)
	}
	var own unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NPROC, &own); err != nil {
		return 0, err
	}
	limit := min(c.limit+threadCount(), own.Max)
	if err := unix.Setrlimit(unix.RLIMIT_NPROC, &unix.Rlimit{Cur: limit, Max: own.Max}); err != nil {
		return 0, err
	}
	pid, err := syscall.ForkExec(program, args, attr)
	_ = unix.Setrlimit(unix.RLIMIT_NPROC, &own)
	return pid, err
}

func (c *children) forget(id uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.byID, id)
}

// control resizes a command's terminal if size is not nil, and signals its group unless sig is 0.
func (c *children) control(id uint64, sig int, size *Terminal) {
	c.mu.Lock()
	defer c.mu.Unlock()
	ch := c.byID[id]
	if ch == nil {
		return
	}
	if size != nil && ch.terminal != nil {
		_ = resize(ch.terminal, *size)
	}
	if sig > 0 {
		_ = unix.Kill(-ch.pid, unix.Signal(sig))
	}
}

func (c *children) killAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for pid := range c.byPID {
		_ = unix.Kill(-pid, unix.SIGKILL)
	}
}
