package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/ledger/monitor"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/server"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/lane"
)

// A client and a monitor that saw writes after the backup accept the signed restore, and say so once.
func TestClientsAcceptASignedRestore(t *testing.T) {
	lane.Integration(t)
	dir := t.TempDir()
	t.Chdir(dir)
	const heads = "heads"
	r := &rolledCluster{t: t, dir: dir, env: map[string]string{
		"CRETO_READY": "ready.json", "CRETO_HEADS": heads, "CRETO_TIMEOUT": "5m",
	}}
	must := func(args ...string) {
		t.Helper()
		if code, out := r.run(args...); code != exit.OK {
			t.Fatalf("%v: exit code %d: %s", args, code, out)
		}
	}
	// A command skips the comparison if the cluster is slow, so these helpers repeat it.
	const attempts = 50
	accepted := func() {
		t.Helper()
		size := r.published()
		for range attempts {
			must("account", "list")
			if savedSize(t, heads) >= size {
				return
			}
		}
		t.Fatal("the client did not save the checkpoint")
	}
	notes := func() (n int) {
		t.Helper()
		for range attempts {
			code, out := r.run("account", "list")
			if code != exit.OK {
				t.Fatalf("got exit code %d after the restore: %s", code, out)
			}
			n += strings.Count(out, restoreNote)
		}
		return n
	}

	var backedUp uint64
	r.up(func() {
		must("cluster", "backup", "--out", "backup", "--keyring", "keyring")
		backedUp = r.published()
		r.grow(backedUp + 4)
		accepted()
		must("ledger", "trust", "--out", "old-trust.txt")
		copyFolder(t, heads, "before restore")
		copyFolder(t, "data/admin", "old admin")
		must("key", "rotate", "data/admin/admin.key", "--overlap", "0")
		for range attempts {
			must("account", "list")
		}
	})
	saved := savedSize(t, "before restore")
	copyFolder(t, heads, "after rotation")

	peer, api := freeAddrs(t)
	must("restore", "prepare", "backup", "--keyring", "keyring", "--kek", "data/node1/keys/kek", "--dir", "new", "--node", peer+","+api)
	must("recover", "sign", "new/statement.cbor", "--as", "old admin/admin.key", "--out", "admin.sig")
	must("restore", "finish", "--dir", "new", "--signature", "admin.sig")
	node := startNode(t, filepath.Join(dir, "new", "node1"))
	r.env["CRETO_ADDR"], r.env["CRETO_CA"] = api, "new/admin/bundle.pem"
	r.env["CRETO_CERT"], r.env["CRETO_KEY"] = "new/admin/cert.pem", "new/admin/key.pem"

	// The new history is first shorter than the old one, and then longer.
	for i, size := range []uint64{backedUp + 2, saved + 1} {
		r.grow(size)
		copyFolder(t, "before restore", heads)
		if n := notes(); n != 1 {
			t.Errorf("at size %d: the client mentioned the restore %d times, want once", size, n)
		}
		if kept, _ := filepath.Glob(heads + "/before-restore-*.note"); len(kept) != 1 {
			t.Errorf("at size %d: got the evidence %v, want the old checkpoint", size, kept)
		}
		accepted()

		seen := fmt.Sprint("seen", i)
		copyFolder(t, "before restore", seen)
		asMonitorDir(t, seen)
		for _, want := range []int{1, 0} {
			code, out := r.run("monitor", "--once", "--url", node.ReadURL(), "--trust", "old-trust.txt", "--dir", seen)
			if code != exit.OK || strings.Count(out, restoreNote) != want {
				t.Errorf("at size %d: got exit code %d, want a monitor that mentions the restore %d times: %s", size, code, want, out)
			}
		}
	}

	// A client that has seen the rotation needs the new trust file, because the old key has signed the restore.
	must("ledger", "trust", "--out", "trust.txt")
	copyFolder(t, "after rotation", "seen")
	asMonitorDir(t, "seen")
	for _, c := range [][2]string{{"old-trust.txt", "use the new trust file"}, {"trust.txt", restoreNote}} {
		code, out := r.run("monitor", "--once", "--url", node.ReadURL(), "--trust", c[0], "--dir", "seen")
		if (code == exit.OK) != (c[0] == "trust.txt") || !strings.Contains(out, c[1]) {
			t.Errorf("monitor with %s: got exit code %d, want %q: %s", c[0], code, c[1], out)
		}
	}
	r.env["CRETO_HEADS"] = "after rotation"
	code, out := r.run("account", "list")
	for i := 0; code == exit.OK && i < attempts; i++ {
		code, out = r.run("account", "list")
	}
	pin := regexp.MustCompile(`cp trust.txt '(.*)'`).FindStringSubmatch(out)
	if code != exit.Untrusted || pin == nil {
		t.Fatalf("got exit code %d, want a refusal that names the trust file: %s", code, out)
	}
	trust, err := os.ReadFile("trust.txt")
	if err := errors.Join(err, os.WriteFile(pin[1], trust, 0o600)); err != nil {
		t.Fatal(err)
	}
	if n := notes(); n != 1 {
		t.Errorf("with the new trust file: the client mentioned the restore %d times, want once", n)
	}
}

// asMonitorDir gives the files of a head store the names that a monitor uses.
func asMonitorDir(t *testing.T, dir string) {
	t.Helper()
	for _, name := range []string{monitor.HeadFile, monitor.AdminsFile} {
		files, _ := filepath.Glob(filepath.Join(dir, "*"+filepath.Ext(name)))
		if len(files) != 1 {
			t.Fatalf("got %v, want one file for %s", files, name)
		}
		if err := os.Rename(files[0], filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
}

const restoreNote = "restored from a backup"

// savedSize returns the size of the checkpoint in a head store, or 0 if there is none.
func savedSize(t *testing.T, dir string) uint64 {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(dir, "*.checkpoint"))
	if len(files) == 0 {
		return 0
	}
	b, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	note, err := verify.ParseNote(b)
	if err != nil {
		t.Fatal(err)
	}
	checkpoint, err := verify.ParseCheckpoint(note.Text)
	if err != nil {
		t.Fatal(err)
	}
	return checkpoint.Size
}

// freeAddrs returns two different unused loopback addresses.
func freeAddrs(t *testing.T) (string, string) {
	t.Helper()
	var addrs [2]string
	for i := range addrs {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		addrs[i] = l.Addr().String()
	}
	return addrs[0], addrs[1]
}

// startNode runs the node in dir until the test ends.
func startNode(t *testing.T, dir string) *server.Server {
	t.Helper()
	cfg, err := datadir.LoadConfig(filepath.Join(dir, "node.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	cfg.Listen.Read = "127.0.0.1:0"
	s, err := server.New(*cfg, server.Options{})
	if err != nil {
		t.Fatal(err)
	}
	stopped, stop := context.WithCancelCause(context.Background())
	go func() { stop(s.Run(t.Context())) }()
	t.Cleanup(func() {
		<-stopped.Done()
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	select {
	case <-s.Ready():
	case <-stopped.Done():
		t.Fatal(context.Cause(stopped))
	}
	return s
}
