package driver

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/internal/cgroups"
	"github.com/creto-systems/creto/sandbox/kind"
)

func writeFiles(t *testing.T, dir string, files map[string]string) {
	t.Helper()
	for name, content := range files {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// A directory of ordinary files simulates cgroup v2. The drivers' tests use the host's cgroups.
func TestCgroupV2(t *testing.T) {
	root := t.TempDir()
	dir := filepath.Join(root, "creto-sandbox", "one")
	want := map[string]string{
		"../../cgroup.subtree_control": "+cpu +memory +pids", "../cgroup.subtree_control": "+cpu +memory +pids",
		"cpu.max": "25000 100000", "memory.max": "67108864", "memory.swap.max": "0", "memory.oom.group": "1",
		"pids.max": "576", "cgroup.kill": "1",
	}
	for name := range want {
		writeFiles(t, dir, map[string]string{name: ""})
	}
	writeFiles(t, dir, map[string]string{
		"../../cgroup.controllers": "cpu memory pids\n", "cpu.stat": "usage_usec 1500\nuser_usec 1000\n", "memory.current": "9000\n",
		"memory.stat": "anon 1\ninactive_file 2000\nactive_file 5\nslab_reclaimable 90\n", "memory.events": "oom 0\noom_kill 0\noom_group_kill 0\n",
	})
	g := openCgroup(cgroups.Locate(root), "one")
	if err := g.create(kind.Resources{CPU: 250, Memory: 64 << 20, Processes: 16}); err != nil {
		t.Fatal(err)
	}
	if err := g.KillAllOnOOM(); err != nil {
		t.Fatal(err)
	}
	if got := g.UnreclaimableMemory(); got != 6905 {
		t.Errorf("got %d unreclaimable bytes, want 6905", got)
	}
	g.Kill()
	for name, want := range want {
		if got, _ := os.ReadFile(filepath.Join(dir, name)); string(got) != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	expect := func(oom bool) {
		t.Helper()
		if got, want := g.Usage(), (Usage{CPU: 1500 * time.Microsecond, Memory: 7000}); got != want || g.OOMKilled() != oom {
			t.Errorf("got %+v and OOM %v, want %+v and %v", got, g.OOMKilled(), want, oom)
		}
	}
	expect(false)
	writeFiles(t, dir, map[string]string{"memory.events": "oom 1\noom_kill 4\n"})
	expect(true)
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	expect(true)
	if err := g.create(kind.DefaultResources()); err == nil || !strings.Contains(err.Error(), "cpu.max") {
		t.Errorf("got %v without controllers, want an error about cpu.max", err)
	}
}

func TestMissingCgroupsAreRefused(t *testing.T) {
	err := openCgroup(cgroups.Locate(t.TempDir()), "one").create(kind.DefaultResources())
	if err == nil || !strings.Contains(err.Error(), "cpu controller is not mounted") {
		t.Errorf("got %v, want an error about the cpu controller", err)
	}
}
