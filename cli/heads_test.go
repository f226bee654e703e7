package cli

import (
	"crypto/ed25519"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/test/lane"
)

// rolledCluster is a cluster of one node whose disk can be put back.
type rolledCluster struct {
	t   *testing.T
	dir string // holds data, the cluster's folder
	env map[string]string
}

// up runs the cluster for as long as fn runs.
func (r *rolledCluster) up(fn func()) {
	r.t.Helper()
	d, err := server.StartDev(r.t.Context(), server.DevConfig{Dir: filepath.Join(r.dir, "data"), Nodes: 1, Version: "test"})
	if err != nil {
		r.t.Fatal(err)
	}
	ready, err := d.Ready()
	if err == nil {
		err = server.WriteReady(filepath.Join(r.dir, "ready.json"), ready)
	}
	if err != nil {
		r.t.Fatal(err)
	}
	fn()
	if err := d.Close(); err != nil {
		r.t.Fatal(err)
	}
}

func (r *rolledCluster) run(args ...string) (int, string) {
	r.t.Helper()
	code, out, err := runApp(r.t, r.env, args...)
	return code, out + err
}

// grow writes until the published spine has so many epochs.
func (r *rolledCluster) grow(size uint64) {
	r.t.Helper()
	for n := 0; r.published() < size; n++ {
		args := []string{"identity", "create", "--type", "human", "--out", filepath.Join(r.t.TempDir(), fmt.Sprint(n)), "--plain"}
		env := r.env
		r.env = maps.Clone(env)
		r.env["CRETO_HEADS"] = "off"
		code, out := r.run(args...)
		r.env = env
		if code != exit.OK {
			r.t.Fatalf("exit code %d: %s", code, out)
		}
	}
}

// published is how far the published spine has come. Looking remembers nothing.
func (r *rolledCluster) published() uint64 {
	r.t.Helper()
	code, out, stderr := runApp(r.t, r.env, "ledger", "checkpoint", "--heights", "-q")
	if code != exit.OK {
		r.t.Fatalf("exit code %d: %s", code, stderr)
	}
	var size uint64
	if _, err := fmt.Sscan(out, &size); err != nil {
		r.t.Fatalf("%q: %v", out, err)
	}
	return size
}

// copyFolder copies files with their modes, which key files insist on.
func copyFolder(t *testing.T, from, to string) {
	t.Helper()
	err := filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(from, path)
		if err != nil {
			return err
		}
		info, err := d.Info()
		switch {
		case err != nil:
			return err
		case d.IsDir():
			return os.MkdirAll(filepath.Join(to, rel), info.Mode().Perm())
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return os.WriteFile(filepath.Join(to, rel), b, info.Mode().Perm())
	})
	if err != nil {
		t.Fatal(err)
	}
}

// TestCommandsNoticeARollback shows that commands refuse a cluster whose disk was put back since the last command, as long as it lacks what
// it had published and after it has gone on another way, with evidence that `creto verify` confirms; and that looking at it is possible.
func TestCommandsNoticeARollback(t *testing.T) {
	lane.Integration(t)
	dir := t.TempDir()
	r := &rolledCluster{t: t, dir: dir, env: map[string]string{
		"CRETO_READY": filepath.Join(dir, "ready.json"), "CRETO_HEADS": filepath.Join(dir, "heads"), "CRETO_TIMEOUT": (time.Minute).String(),
	}}
	accepted := func() {
		t.Helper()
		if code, out := r.run("event", "list"); code != exit.OK {
			t.Fatalf("exit code %d: %s", code, out)
		}
	}
	r.up(accepted)
	copyFolder(t, filepath.Join(dir, "data"), filepath.Join(dir, "old"))
	var size uint64
	r.up(func() {
		r.grow(r.published() + 4)
		accepted()
		accepted()
		size = r.published()
	})
	if err := os.RemoveAll(filepath.Join(dir, "data")); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(filepath.Join(dir, "old"), filepath.Join(dir, "data")); err != nil {
		t.Fatal(err)
	}
	evidence := func(out string) string {
		t.Helper()
		_, file, ok := strings.Cut(out, "; evidence in ")
		file, _, _ = strings.Cut(file, "\n")
		if !ok {
			t.Fatalf("no evidence in %q", out)
		}
		return file
	}
	pins, err := filepath.Glob(filepath.Join(dir, "heads", "cluster-*.trust"))
	if err != nil || len(pins) != 1 {
		t.Fatalf("got pins %q, %v", pins, err)
	}
	r.up(func() {
		code, out := r.run("event", "list")
		if code != exit.Consistency || !strings.Contains(out, "rolled back") {
			t.Fatalf("rolled back: exit code %d: %s", code, out)
		}
		if code, said := r.run("verify", evidence(out), "--trust", pins[0]); code != exit.OK || !strings.Contains(said, "vouched for") {
			t.Errorf("what it had published: exit code %d: %s", code, said)
		}
		if code, out := r.run("cluster", "status"); code != exit.OK {
			t.Errorf("cluster status: exit code %d: %s", code, out)
		}
		r.grow(size)
		code, out = r.run("event", "list")
		if code != exit.Consistency || !strings.Contains(out, "forked") || strings.Contains(out, "leaf hash") {
			t.Fatalf("forked: exit code %d: %s", code, out)
		}
		code, said := r.run("verify", evidence(out), "--trust", pins[0])
		if code != verify.ExitConsistency || !strings.Contains(said, "two histories of ") {
			t.Errorf("fork evidence: exit code %d: %s", code, said)
		}
	})
}

// TestCommandsNoticeADamagedHead shows that a damaged file of what is remembered about a cluster that was put back is an error that says so,
// instead of the end of the check, and that commands refuse a cluster whose log key is not the one that it had when it was first seen.
func TestCommandsNoticeADamagedHead(t *testing.T) {
	lane.Integration(t)
	dir := t.TempDir()
	r := &rolledCluster{t: t, dir: dir, env: map[string]string{
		"CRETO_READY": filepath.Join(dir, "ready.json"), "CRETO_HEADS": filepath.Join(dir, "heads"), "CRETO_TIMEOUT": (time.Minute).String(),
	}}
	says := func(want int, what string) {
		t.Helper()
		if code, out := r.run("event", "list"); code != want || !strings.Contains(out, what) {
			t.Fatalf("got exit code %d: %s, want %d and %q", code, out, want, what)
		}
	}
	data, old := filepath.Join(dir, "data"), filepath.Join(dir, "old")
	r.up(func() { says(exit.OK, "") })
	copyFolder(t, data, old)
	var size uint64
	r.up(func() {
		r.grow(r.published() + 4)
		says(exit.OK, "")
		size = r.published()
	})
	heads, err := filepath.Glob(filepath.Join(dir, "heads", "*.checkpoint"))
	if err != nil || len(heads) != 1 {
		t.Fatalf("got heads %q, %v", heads, err)
	}
	head, err := os.ReadFile(heads[0])
	if err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(data); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(old, data); err != nil {
		t.Fatal(err)
	}
	r.up(func() {
		says(exit.Consistency, "")
		r.grow(size + 1)
		says(exit.Consistency, "")
		if err := os.WriteFile(heads[0], head[:len(head)/2], 0o600); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			says(exit.Local, heads[0])
		}
		if err := os.Remove(heads[0]); err != nil {
			t.Fatal(err)
		}
		if err := os.Mkdir(heads[0], 0o700); err != nil { // it cannot be read
			t.Fatal(err)
		}
		says(exit.Local, "CRETO_HEADS")
		if err := os.Remove(heads[0]); err != nil {
			t.Fatal(err)
		}
		pins, err := filepath.Glob(filepath.Join(dir, "heads", "cluster-*.trust"))
		if err != nil || len(pins) != 1 {
			t.Fatalf("got pins %q, %v", pins, err)
		}
		pin, err := os.ReadFile(pins[0])
		if err != nil {
			t.Fatal(err)
		}
		key := regexp.MustCompile(`([^ ]+/spine)\+[0-9a-f]{8}\+[A-Za-z0-9+/=]+`)
		origin := key.FindSubmatch(pin)
		if origin == nil {
			t.Fatalf("the pin names no key of the spine: %s", pin)
		}
		other, err := verify.NewVKey(string(origin[1]), verify.KeyEd25519, ed25519.NewKeyFromSeed(make([]byte, 32)).Public().(ed25519.PublicKey))
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(pins[0], key.ReplaceAllLiteral(pin, []byte(other.String())), 0o600); err != nil {
			t.Fatal(err)
		}
		says(exit.Untrusted, "changed since this client last saw it")
	})
}
