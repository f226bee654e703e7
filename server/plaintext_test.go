package server

import (
	"bytes"
	"context"
	"crypto/rand"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/creto-systems/creto/consensus"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/offline"
	"github.com/creto-systems/creto/test/lane"
)

// needle is a piece of an addendum, in every form in which it may stand somewhere.
type needle struct {
	what  string
	forms [][]byte
}

// needles are the beginning, the middle and the end of an addendum.
func needles(what string, data []byte) (out []needle) {
	const n = 24
	add := func(where string, b []byte) { out = append(out, needle{what + ", " + where, forms(b)}) }
	if len(data) <= 2*n {
		add("all of it", data)
		return out
	}
	add("its beginning", data[:n])
	add("its middle", data[len(data)/2:len(data)/2+n])
	add("its end", data[len(data)-n:])
	return out
}

// haystack looks for needles.
type haystack struct {
	t       *testing.T
	needles []needle
	sealed  [][]byte // pieces of ciphertext, which must be found: otherwise the test looks in the wrong place
	found   map[string]bool
	bytes   int
}

func (h *haystack) look(where, kind string, b []byte) {
	h.t.Helper()
	h.bytes += len(b)
	for _, n := range h.needles {
		if slices.ContainsFunc(n.forms, func(f []byte) bool { return bytes.Contains(b, f) }) {
			h.t.Errorf("%s: %s stands in the clear", where, n.what)
		}
	}
	for _, s := range h.sealed {
		if bytes.Contains(b, s) {
			h.found[kind] = true
		}
	}
}

// files looks into all files below a directory as they are on disk.
func (h *haystack) files(dir string) {
	h.t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		h.look(path, filepath.Base(filepath.Dir(path)), bytes.TrimRight(b, "\x00"))
		return nil
	})
	if err != nil {
		h.t.Fatal(err)
	}
}

// rows looks into every row of a node's state: its files are compressed.
func (h *haystack) rows(dir string) {
	h.t.Helper()
	cfg, err := datadir.LoadConfig(filepath.Join(dir, datadir.ConfigFile))
	if err != nil {
		h.t.Fatal(err)
	}
	l, err := ledger.Open(offline.StateConfig(cfg))
	if err != nil {
		h.t.Fatal(err)
	}
	defer l.Close()
	s, err := l.Read()
	if err != nil {
		h.t.Fatal(err)
	}
	defer s.Close()
	key, err := nhi.GenerateKey(rand.Reader)
	if err != nil {
		h.t.Fatal(err)
	}
	for _, content := range []backup.Content{backup.State, backup.Keyring} {
		var b bytes.Buffer
		if _, err := backup.Write(s, &b, backup.Options{Content: content, Signer: key}); err != nil {
			h.t.Fatal(err)
		}
		h.look(fmt.Sprintf("%s, rows of the %s", dir, content), fmt.Sprintf("rows of the %s", content), b.Bytes())
	}
}

// raftLog looks into every entry.
func (h *haystack) raftLog(dir string) {
	h.t.Helper()
	o, err := consensus.OpenOffline(dir, false)
	if err != nil {
		h.t.Fatal(err)
	}
	defer o.Close()
	first, last, _, err := o.Bounds()
	if err != nil {
		h.t.Fatal(err)
	}
	err = o.Entries(first, last, func(e consensus.OfflineEntry) error {
		h.look(fmt.Sprintf("%s, entry %d", dir, e.Index), "entries", e.Data)
		return nil
	})
	if err != nil {
		h.t.Fatal(err)
	}
}

// TestAddendaAreCiphertextEverywhere: what addenda say, short and long, random and such as compression would hide, stands nowhere in the
// clear: not in Raft logs, state, local stores and logs of three nodes, not in state that is on its way to a node that was behind, and not
// in a backup or its keyring. Files are read as they are, the state through its decoder too.
func TestAddendaAreCiphertextEverywhere(t *testing.T) {
	lane.Volume(t)
	dir := t.TempDir()
	said, err := os.Create(filepath.Join(dir, "log.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	defer said.Close()
	var slow atomic.Int64
	slow.Store(-1)
	transferred, nodes := filepath.Join(dir, "transferred"), filepath.Join(dir, "cluster")
	copied := make(chan error, 1)
	c := startDev(t, DevConfig{
		Dir: nodes, Logger: slog.New(slog.NewJSONHandler(said, &slog.HandlerOptions{Level: slog.LevelDebug})),
		edit: func(i int, cfg *datadir.Config, o *Options) {
			shortLog(i, cfg, o)
			o.transferStage = func(stage string) error {
				if int64(i) == slow.Load() && stage == "files" {
					select {
					case copied <- copyFiles(filepath.Join(nodes, fmt.Sprintf("node%d", i+1)), transferred):
					default:
					}
				}
				return nil
			}
		},
	})
	lead := c.Leader()
	i := (lead + 1) % 3
	end := c.Servers()[i].raft.State().LastIndex
	if err := c.StopNode(i); err != nil {
		t.Fatal(err)
	}
	random := func(n int) []byte {
		b := make([]byte, n)
		_, _ = rand.Read(b)
		return b
	}
	data := map[string][]byte{
		"16 random bytes": random(16), "100 random bytes": random(100), "5 KB random": random(5000), "120 KB random": random(120 << 10),
		"a sentence": []byte("Ada Lovelace lives at 12 St James's Square, 5f21"), "9 KB of one sentence": []byte(strings.Repeat("Ada Lovelace, born 1815-12-10; ", 300)),
		"100 KB of zeros and a name": append(bytes.Repeat([]byte{'0'}, 100<<10), "Augusta Ada King, Countess of Lovelace, 81c0"...),
	}
	h := &haystack{t: t, found: make(map[string]bool)}
	cc := c.dial(lead, c.ReadToken, false)
	var indices []uint64
	n := byte(0)
	for what, b := range data {
		n++
		indices = append(indices, c.withAddendum(cc, c.AuthorityKey, registers(c, nhi.ID{5, n}), string(b)))
		if what != "100 KB of zeros and a name" {
			h.needles = append(h.needles, needles(what, b)...)
		} else {
			h.needles = append(h.needles, needles(what, b[len(b)-44:])...)
		}
	}
	if r, err := cretov1.NewEventServiceClient(cc).GetEvent(t.Context(), &cretov1.GetEventRequest{Tenant: c.Tenant[:], Index: indices[0], WithAddenda: true}); err != nil || len(r.GetEvent().GetAddenda()) != 1 {
		t.Errorf("who may read it: got %v, %v", r.GetEvent().GetAddenda(), err)
	}
	admin := c.dial(lead, "", true)
	c.backupOf(admin, true, filepath.Join(dir, "b.creto-keyring"))
	c.backupOf(admin, false, filepath.Join(dir, "b.creto-backup"))
	snap, err := c.Servers()[lead].ledger.Read()
	if err != nil {
		t.Fatal(err)
	}
	tenant, err := snap.Tenant(c.Tenant)
	if err != nil {
		t.Fatal(err)
	}
	for _, index := range indices {
		all, err := snap.Addenda(tenant.Slot, index)
		if err != nil || len(all) != 1 {
			t.Fatalf("addenda of leaf %d: got %d, %v", index, len(all), err)
		}
		h.sealed = append(h.sealed, all[0].Ciphertext[12:36])
	}
	if err := snap.Close(); err != nil {
		t.Fatal(err)
	}
	// The other two keep what they have of the Raft log, in a copy, before it is cut.
	raft := filepath.Join(dir, "raft")
	if err := copyFiles(filepath.Join(nodes, fmt.Sprintf("node%d", lead+1), "raft"), raft); err != nil {
		t.Fatal(err)
	}
	slow.Store(int64(i))
	c.outrun(end)
	if err := c.startNode(context.WithoutCancel(t.Context()), i, nil); err != nil {
		t.Fatal(err)
	}
	first := c.Servers()[i]
	if err := <-copied; err != nil {
		t.Fatalf("copy of what arrives: %v", err)
	}
	eventually(t, "the node to start again with the state of another", func() bool { return c.Servers()[i] != first })
	last := c.status(lead).GetAppliedIndex()
	eventually(t, "the node to have it", func() bool { return c.status(i).GetAppliedIndex() >= last })
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	h.files(dir)
	for k := range 3 {
		node := filepath.Join(nodes, fmt.Sprintf("node%d", k+1))
		h.raftLog(node)
		h.rows(node)
	}
	for name, keyring := range map[string]bool{"b.creto-backup": false, "b.creto-keyring": true} {
		f, err := os.Open(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		_, err = backup.Read(f, func(key, value []byte) error {
			h.look(name, name, append(slices.Clone(key), value...))
			return nil
		})
		if err != nil || f.Close() != nil {
			t.Fatal(err)
		}
		if h.found[name] == keyring {
			t.Errorf("%s: ciphertext is there: %t", name, h.found[name])
		}
	}
	for _, kind := range []string{"raft", datadir.StateDir, "rows of the state", filepath.Base(dir)} {
		if !h.found[kind] {
			t.Errorf("%s: not even ciphertext is there: the test looks in the wrong place (%v)", kind, h.found)
		}
	}
	arrived := &haystack{t: t, needles: h.needles, sealed: h.sealed, found: make(map[string]bool)}
	arrived.files(transferred)
	if len(arrived.found) == 0 {
		t.Error("not even ciphertext is in what was transferred: the test looks in the wrong place")
	}
	t.Logf("%d MB looked through for %d pieces; ciphertext is in %v, and of what was transferred in %v", (h.bytes+arrived.bytes)>>20, len(h.needles), h.found, arrived.found)
}
