// Package cgroups decides where in the cgroup hierarchy a node puts its sandboxes.
//
// With cgroup v2, a node in a container or in a systemd unit with Delegate= nests them under its
// own group, so that the group's limits and accounting include them. Any other node, and every node
// with cgroup v1, uses the root of the hierarchy.
package cgroups

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Mount is where the hierarchy is mounted.
const Mount = "/sys/fs/cgroup"

const (
	// nodeGroup holds the processes of the base group. Except for the host's root, a group cannot both
	// have processes and enable controllers for its children.
	nodeGroup = "creto-node"
	// moveAttempts bounds the retries for processes that fork or exit while they are moved.
	moveAttempts = 100
)

var controllers = []string{"cpu", "memory", "pids"}

// Tree is the part of a hierarchy in which a node creates groups.
type Tree struct {
	Mount string
	Base  string // a group's path, such as "/" or "/system.slice/creto-sandbox-node.service"
	V2    bool
}

var host = sync.OnceValue(func() Tree { return Locate(Mount) })

// Host returns this process's tree in the host's hierarchy.
func Host() Tree { return host() }

// Locate returns this process's tree in the hierarchy at mount. It changes nothing.
func Locate(mount string) Tree {
	membership, _ := os.ReadFile("/proc/self/cgroup")
	return locate(mount, string(membership), os.Getpid())
}

func locate(mount, membership string, pid int) Tree {
	t := Tree{Mount: mount, Base: "/"}
	if _, err := os.Stat(t.file("/", "cgroup.controllers")); err != nil {
		return t
	}
	t.V2 = true
	_, own, _ := strings.Cut("\n"+membership, "\n0::")
	own, _, _ = strings.Cut(own, "\n")
	own = path.Clean("/" + own)
	switch {
	case !slices.Contains(t.fields(own, "cgroup.procs"), strconv.Itoa(pid)):
		// The mount belongs to another cgroup namespace, where the path names another group.
	case path.Base(own) == nodeGroup:
		t.Base = path.Dir(own)
	case pid == 1, delegated(t.file(own, "")): // the first process of a container owns its group
		t.Base = own
	}
	return t
}

func (t Tree) file(group, name string) string { return filepath.Join(t.Mount, group, name) }

func (t Tree) fields(group, name string) []string {
	raw, _ := os.ReadFile(t.file(group, name))
	return strings.Fields(string(raw))
}

// CreateParent creates a cgroup v2 group in the base group, and enables the cpu, memory and pids
// controllers for its children. It can be repeated, and called concurrently.
func (t Tree) CreateParent(name string) error {
	available := t.fields(t.Base, "cgroup.controllers")
	for _, controller := range controllers {
		if !slices.Contains(available, controller) {
			return fmt.Errorf("the %s controller is not available in %s; enable it in the parent group, or set Delegate=yes in the systemd unit",
				controller, t.file(t.Base, ""))
		}
	}
	err := t.enableControllers(t.Base)
	for attempt := 0; errors.Is(err, syscall.EBUSY) && attempt < moveAttempts; attempt++ {
		time.Sleep(time.Duration(attempt) * time.Millisecond)
		if err := t.moveProcesses(); err != nil {
			return fmt.Errorf("move the node to its own cgroup: %w", err)
		}
		err = t.enableControllers(t.Base)
	}
	if err != nil {
		return err
	}
	parent := path.Join(t.Base, name)
	if err := os.MkdirAll(t.file(parent, ""), 0o755); err != nil {
		return err
	}
	return t.enableControllers(parent)
}

func (t Tree) enableControllers(group string) error {
	return Write(t.file(group, "cgroup.subtree_control"), "+"+strings.Join(controllers, " +"))
}

// moveProcesses moves the base group's processes to nodeGroup, where the same limits apply to them.
func (t Tree) moveProcesses() error {
	leaf := path.Join(t.Base, nodeGroup)
	if err := os.Mkdir(t.file(leaf, ""), 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	for _, pid := range t.fields(t.Base, "cgroup.procs") {
		if pid == "0" {
			return fmt.Errorf("%s has a process of another PID namespace; give the container a cgroup of its own", t.file(t.Base, ""))
		}
		if err := Write(t.file(leaf, "cgroup.procs"), pid); err != nil && !errors.Is(err, syscall.ESRCH) {
			return err
		}
	}
	return nil
}

// MemoryLimit returns the lowest memory limit of the base group and its visible ancestors, or
// math.MaxUint64 if they have none.
func (t Tree) MemoryLimit() uint64 {
	name := "memory/memory.limit_in_bytes"
	if t.V2 {
		name = "memory.max"
	}
	lowest := uint64(math.MaxUint64)
	for group := t.Base; ; group = path.Dir(group) {
		for _, field := range t.fields(group, name) {
			if limit, err := strconv.ParseUint(field, 10, 64); err == nil {
				lowest = min(lowest, limit)
			}
		}
		if group == path.Dir(group) {
			return lowest
		}
	}
}

// Write writes to a control file without creating it.
func Write(file string, value any) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	_, err = fmt.Fprint(f, value)
	return errors.Join(err, f.Close())
}
