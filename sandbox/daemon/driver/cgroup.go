package driver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/internal/cgroups"
	"github.com/creto-systems/creto/sandbox/kind"
)

const (
	cgroupParent  = "creto-sandbox"
	removeTimeout = 30 * time.Second
)

// Cgroup limits and measures one instance, with cgroup v1 or v2. The node creates it before the
// runtime joins it, so that the counters outlive the instance. It is safe for concurrent use.
type Cgroup struct {
	tree      cgroups.Tree
	name      string
	oomEvents io.Closer // v1 only
	oomKilled atomic.Bool
	killAll   atomic.Bool // v1 only: see KillAllOnOOM

	mu   sync.Mutex
	last Usage
}

func openCgroup(tree cgroups.Tree, name string) *Cgroup { return &Cgroup{tree: tree, name: name} }

// Path returns the group's name for linux.cgroupsPath.
func (g *Cgroup) Path() string { return path.Join(g.tree.Base, cgroupParent, g.name) }

// file returns the path of a control file, whose name starts with its controller's.
func (g *Cgroup) file(name string) string {
	controller, _, _ := strings.Cut(name, ".")
	return filepath.Join(g.dir(controller), name)
}

func (g *Cgroup) dir(controller string) string {
	if g.tree.V2 {
		controller = ""
	}
	return filepath.Join(g.tree.Mount, controller, g.Path())
}

// glob treats backslashes literally, because systemd uses them in the names of groups.
func glob(pattern string) []string {
	matches, _ := filepath.Glob(strings.ReplaceAll(pattern, `\`, `\\`))
	return matches
}

// create creates the group with its limits. After an error the caller removes it.
func (g *Cgroup) create(r kind.Resources) error {
	type setting struct {
		file  string
		value any
	}
	var settings []setting
	var swap, burst setting
	if g.tree.V2 {
		if err := g.tree.CreateParent(cgroupParent); err != nil {
			return err
		}
		if err := os.MkdirAll(g.dir(""), 0o755); err != nil {
			return err
		}
		settings = []setting{{"cpu.max", fmt.Sprint(cpuQuota(r), cpuPeriod)}, {"memory.max", r.Memory}}
		swap, burst = setting{"memory.swap.max", 0}, setting{"cpu.max.burst", cpuQuota(r)}
	} else {
		for _, controller := range []string{"cpu", "cpuacct", "memory", "pids"} {
			if _, err := os.Stat(filepath.Join(g.tree.Mount, controller, "cgroup.procs")); err != nil {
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
		if err := cgroups.Write(g.file(s.file), s.value); err != nil {
			return err
		}
	}
	// One period of unused quota can be saved, so that starting a command is not throttled. Kernels
	// before 5.14 lack the file.
	_ = cgroups.Write(g.file(burst.file), burst.value)
	// A kernel without swap accounting lacks the file.
	if err := cgroups.Write(g.file(swap.file), swap.value); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// number returns the value after key in a control file, or the only value if key is empty.
func (g *Cgroup) number(file, key string) (uint64, bool) {
	raw, _ := os.ReadFile(g.file(file))
	return findNumber(raw, key)
}

func findNumber(raw []byte, key string) (uint64, bool) {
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
	if g.tree.V2 {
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

// UnreclaimableMemory returns the bytes in use, without the caches that the kernel can drop.
func (g *Cgroup) UnreclaimableMemory() uint64 {
	file, prefix := "memory.usage_in_bytes", "total_"
	if g.tree.V2 {
		file, prefix = "memory.current", ""
	}
	before, _ := g.number(file, "")
	stat, _ := os.ReadFile(g.file("memory.stat"))
	after, _ := g.number(file, "")
	active, _ := findNumber(stat, prefix+"active_file ")
	inactive, _ := findNumber(stat, prefix+"inactive_file ")
	// Walking an image fills the inode caches. Version 1 does not tell them from other kernel memory.
	inodes, ok := findNumber(stat, "slab_reclaimable ")
	if !ok {
		inodes, _ = g.number("memory.kmem.usage_in_bytes", "")
	}
	used := min(before, after) // the cache can grow or shrink between the reads
	return used - min(used, active+inactive+inodes)
}

// RaiseMemoryLimit replaces the group's memory limit with a higher one.
func (g *Cgroup) RaiseMemoryLimit(bytes uint64) error {
	if g.tree.V2 {
		return cgroups.Write(g.file("memory.max"), bytes)
	}
	if err := cgroups.Write(g.file("memory.memsw.limit_in_bytes"), bytes); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return cgroups.Write(g.file("memory.limit_in_bytes"), bytes)
}

// KillAllOnOOM makes the group's memory limit kill all of its processes instead of the largest.
func (g *Cgroup) KillAllOnOOM() error {
	if g.tree.V2 {
		return cgroups.Write(g.file("memory.oom.group"), 1)
	}
	g.killAll.Store(true)
	return nil
}

// KillForMemory kills the group's processes, and makes OOMKilled report true.
func (g *Cgroup) KillForMemory() {
	g.oomKilled.Store(true)
	g.Kill()
}

// OOMKilled reports whether a process was killed because the group ran out of memory.
func (g *Cgroup) OOMKilled() bool {
	file := "memory.oom_control"
	if g.tree.V2 {
		file = "memory.events"
	}
	if kills, _ := g.number(file, "oom_kill "); kills > 0 {
		g.oomKilled.Store(true)
	}
	return g.oomKilled.Load()
}

// Kill kills the group's processes. With v1, one that is being forked can need another call.
func (g *Cgroup) Kill() {
	if g.tree.V2 && cgroups.Write(g.file("cgroup.kill"), 1) == nil {
		return
	}
	_ = cgroups.Write(g.file("pids.max"), 0)
	lists := glob(filepath.Join(g.dir("pids"), "*", "cgroup.procs")) // of a runtime's subgroups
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
		dirs := glob(g.dir("*"))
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
