package cgroups

import (
	"math"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
)

// hierarchy simulates cgroup v2 with ordinary files. test/sandbox/cgroupv2 uses a real kernel.
func hierarchy(t testing.TB) string {
	t.Helper()
	mount := t.TempDir()
	for name, content := range map[string]string{
		"cgroup.controllers": "cpu pids\n", "cgroup.procs": "2\n",
		"login/cgroup.procs": "7\n8\n", "login/memory.max": "100\n",
		"pod/memory.max": "4096\n", "pod/main/memory.max": "max\n",
		"pod/main/cgroup.procs": "1\n", "pod/main/creto-node/cgroup.procs": "9\n",
	} {
		file := filepath.Join(mount, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return mount
}

func TestLocate(t *testing.T) {
	mount := hierarchy(t)
	for _, c := range []struct {
		name, membership string
		pid              int
		base             string
		limit            uint64
	}{
		{"root", "0::/\n", 2, "/", math.MaxUint64},
		{"login shell", "0::/login\n", 7, "/", math.MaxUint64},
		{"container", "10:name=x:/y\n0::/pod/main\n", 1, "/pod/main", 4096},
		{"already moved", "0::/pod/main/creto-node\n", 9, "/pod/main", 4096},
		{"mount of another namespace", "0::/login\n", 1, "/", math.MaxUint64},
	} {
		got := locate(mount, c.membership, c.pid)
		if !got.V2 || got.Base != c.base || got.MemoryLimit() != c.limit {
			t.Errorf("%s: got %+v with limit %d, want base %s with limit %d", c.name, got, got.MemoryLimit(), c.base, c.limit)
		}
	}
}

func TestMissingControllerIsNamed(t *testing.T) {
	err := locate(hierarchy(t), "0::/\n", 2).CreateParent("sandboxes")
	if err == nil || !strings.Contains(err.Error(), "memory controller is not available") {
		t.Errorf("got %v, want an error about the memory controller", err)
	}
}

func FuzzLocate(f *testing.F) {
	mount := hierarchy(f)
	f.Add("0::/pod/main\n")
	f.Add("0::/../pod/main\n")
	f.Fuzz(func(t *testing.T, membership string) {
		if base := locate(mount, membership, 1).Base; !path.IsAbs(base) || path.Clean(base) != base {
			t.Errorf("got base %q, want a path within the mount", base)
		}
	})
}
