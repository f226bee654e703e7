package driver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/sandbox/kind"
)

const (
	cgroupRoot    = "/sys/fs/cgroup"
	cgroupParent  = "creto-sandbox"
	removeTimeout = 30 * time.Second
)

// Cgroup limits and measures one instance, with cgroup v1 or v2. The node creates it before the
// runtime joins it, so that the counters outlive the instance. It is safe for concurrent use.
type Cgroup struct {
	root, name string
	v2         bool
	oomEvents  io.Closer // v1 only
	oomKilled  atomic.Bool

	mu   sync.Mutex
	last Usage
}

func openCgroup(root, name string) *Cgroup {
	_, err := os.Stat(filepath.Join(root, "cgroup.controllers"))
	return &Cgroup{root: root, name: name, v2: err == nil}
}

// Path returns the group's name for linux.cgroupsPath.
func (g *Cgroup) Path() string { return "/" + cgroupParent + "/" + g.name }

// file returns the path of a control file, whose name starts with its controller's.
func (g *Cgroup) file(name string) string {
	controller, _, _ := strings.Cut(name, ".")
	return filepath.Join(g.dir(controller), name)
}

func (g *Cgroup) dir(controller string) string {
	if g.v2 {
		controller = ""
	}
	return filepath.Join(g.root, controller, g.Path())
}

// writeControl writes to a control file without creating it.
func writeControl(path string, value any) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprint(f, value)
	return errors.Join(err, f.Close())
}

// create creates the group with its limits. After an error the caller removes it.
func (g *Cgroup) create(r kind.Resources) error {
	type setting struct {
		file  string
		value any
	}
	var settings []setting
	var swap, burst setting
	if g.v2 {
		if err := os.MkdirAll(g.dir(""), 0o755); err != nil {
			return err
		}
		for _, dir := range []string{g.root, filepath.Join(g.root, cgroupParent)} {
			if err := writeControl(filepath.Join(dir, "cgroup.subtree_control"), "+cpu +memory +pids"); err != nil {
				return err
			}
		}
		settings = []setting{{"cpu.max", fmt.Sprint(cpuQuota(r), cpuPeriod)}, {"memory.max", r.Memory}, {"memory.oom.group", 1}}
		swap, burst = setting{"memory.swap.max", 0}, setting{"cpu.max.burst", cpuQuota(r)}
	} else {
		for _, controller := range []string{"cpu", "cpuacct", "memory", "pids"} {
			if _, err := os.Stat(filepath.Join(g.root, controller, "cgroup.procs")); err != nil {
				return fmt.Errorf("the %s controller is not mounted", controller)
			}
			if err := os.MkdirAll(g.dir(controller), 0o755); err != nil {
				return err
			}
		}
		settings = []setting{
			{"cpu.cfs_period_us", cpuPeriod}, {"cpu.cfs_quota_us", cpuQuota(r)},
			{"memory.limit_in_bytes", r.Memory}, {"memory.swappiness", 0},
		}
		swap, burst = setting{"memory.memsw.limit_in_bytes", r.Memory}, setting{"cpu.cfs_burst_us", cpuQuota(r)}
	}
	for _, s := range append(settings, setting{"pids.max", hostTasks(r)}) {
		if err := writeControl(g.file(s.file), s.value); err != nil {
			return err
		}
	}
	// One period of unused quota can be saved, so that starting a command is not throttled. Kernels
	// before 5.14 lack the file.
	_ = writeControl(g.file(burst.file), burst.value)
	// A kernel without swap accounting lacks the file.
	if err := writeControl(g.file(swap.file), swap.value); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// number returns the value after key in a control file, or the only value if key is empty.
func (g *Cgroup) number(file, key string) (uint64, bool) {
	raw, _ := os.ReadFile(g.file(file))
	for line := range strings.Lines(string(raw)) {
		if value, ok := strings.CutPrefix(line, key); ok {
			if n, err := strconv.ParseUint(strings.TrimSpace(value), 10, 64); err == nil {
				return n, true
			}
		}
	}
	return 0, false
}

// Usage returns the counters, or their last values once the group is removed. Memory is the working
// set: it leaves out cached files that the kernel can drop.
func (g *Cgroup) Usage() Usage {
	g.mu.Lock()
	defer g.mu.Unlock()
	var cpu, memory, inactive uint64
	var hasMemory bool
	if g.v2 {
		cpu, _ = g.number("cpu.stat", "usage_usec ")
		cpu *= 1000
		memory, hasMemory = g.number("memory.current", "")
		inactive, _ = g.number("memory.stat", "inactive_file ")
	} else {
		cpu, _ = g.number("cpuacct.usage", "")
		memory, hasMemory = g.number("memory.usage_in_bytes", "")
		inactive, _ = g.number("memory.stat", "total_inactive_file ")
	}
	g.last.CPU = max(g.last.CPU, time.Duration(cpu))
	if hasMemory {
		g.last.Memory = memory - min(memory, inactive)
	}
	return g.last
}

// OOMKilled reports whether the group ran out of memory, which kills all of its processes.
func (g *Cgroup) OOMKilled() bool {
	file := "memory.oom_control"
	if g.v2 {
		file = "memory.events"
	}
	if kills, _ := g.number(file, "oom_kill "); kills > 0 {
		g.oomKilled.Store(true)
	}
	return g.oomKilled.Load()
}

// Kill kills the group's processes. With v1, one that is being forked can need another call.
func (g *Cgroup) Kill() {
	if g.v2 && writeControl(g.file("cgroup.kill"), 1) == nil {
		return
	}
	_ = writeControl(g.file("pids.max"), 0)
	lists, _ := filepath.Glob(filepath.Join(g.dir("pids"), "*", "cgroup.procs")) // of a runtime's subgroups
	var raw []byte
	for _, list := range append(lists, filepath.Join(g.dir("pids"), "cgroup.procs")) {
		pids, _ := os.ReadFile(list)
		raw = append(raw, pids...)
	}
	for field := range strings.FieldsSeq(string(raw)) {
		if pid, err := strconv.Atoi(field); err == nil && pid > 1 {
			if p, err := os.FindProcess(pid); err == nil {
				_ = p.Kill()
				_ = p.Release()
			}
		}
	}
}

// remove kills the group's processes and removes it. It can be repeated.
func (g *Cgroup) remove(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, removeTimeout)
	defer cancel()
	for {
		g.Kill()
		g.Usage()
		g.OOMKilled()
		if g.oomEvents != nil {
			g.oomEvents.Close() // removal would look like an event
		}
		// With v1 a runtime creates the group under the other controllers as well.
		dirs, _ := filepath.Glob(g.dir("*"))
		var errs []error
		for _, dir := range dirs {
			entries, _ := os.ReadDir(dir)
			for _, e := range entries {
				if e.IsDir() {
					_ = os.Remove(filepath.Join(dir, e.Name())) // a failure shows when dir is removed
				}
			}
			if err := os.Remove(dir); !errors.Is(err, fs.ErrNotExist) {
				errs = append(errs, err)
			}
		}
		err := errors.Join(errs...)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("remove cgroup: %w", err)
		case <-time.After(5 * time.Millisecond):
		}
	}
}
