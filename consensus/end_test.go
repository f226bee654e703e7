package consensus

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

// written is a log on a disk, of several files, with one entry a batch, and how many it has.
func written(t *testing.T) (*MemDisk, uint64) {
	t.Helper()
	d := NewMemDisk(512)
	w := openMem(t, d)
	const last = 15
	for i := range uint64(last) {
		if err := w.StoreLogs(entriesOf(i+1, 1, int(i%7)*8)); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	if n := len(d.Files()); n < 3 {
		t.Fatalf("got %d files, want several", n)
	}
	return d, last
}

// honest opens a log whose disk has changed, and reports whether that was noticed. If it was not, the log is what was written.
func honest(t *testing.T, d *MemDisk, last uint64) (noticed bool) {
	t.Helper()
	w, err := openParts(t.TempDir(), discardHCLog(), memVFS{d}, memMeta{d}, d.SegmentSize)
	if err != nil {
		return true
	}
	defer w.Close()
	if w.lost != nil {
		if w.lost.End != last+1 {
			t.Errorf("lost: got %+v, want entries up to %d", w.lost, last)
		}
		return true
	}
	if got, err := w.LastIndex(); err != nil || got != last {
		t.Fatalf("last entry: got %d, %v, want %d", got, err, last)
	}
	if err := w.checkBatches(1, last, func(uint64, int) error { return nil }); err != nil {
		var e *Evidence
		if !errors.As(err, &e) || e.First < 1 || e.End <= e.First || e.End > last+1 {
			t.Errorf("check: got %v, want evidence about some of the entries", err)
		}
		return true
	}
	isThere(t, w, last)
	return false
}

// Whichever bit of the log changes while the node is down: it is noticed, or changes nothing. Above all the log never ends before what was
// acknowledged, which is what raft-wal makes of a bit in the head of an entry.
func TestNoBitShortensOrChangesTheLog(t *testing.T) {
	d, last := written(t)
	for _, name := range d.Files() {
		noticed := int64(0)
		for at := range d.Size(name) {
			next := d.LoseProcess() // shares its files
			next.files[name] = &memFile{data: bytes.Clone(d.files[name].data), size: d.files[name].size, named: true}
			if err := next.Flip(name, at, uint8(at*5)); err != nil {
				t.Fatal(err)
			}
			if honest(t, next, last) {
				noticed++
			}
		}
		if name == endFile && noticed > 0 || name != endFile && noticed < d.Size(name)*9/10 {
			t.Errorf("%s: %d bits of %d were noticed", name, noticed, d.Size(name))
		}
	}
}

// The same for a file that ends early.
func TestNoCutShortensTheLog(t *testing.T) {
	d, last := written(t)
	for _, name := range d.Files() {
		for at := range d.Size(name) {
			next := d.LoseProcess()
			next.files[name] = &memFile{data: bytes.Clone(d.files[name].data[:at]), size: uint64(at), named: true}
			if !honest(t, next, last) && name != endFile {
				t.Errorf("%s: an end after %d bytes was not noticed", name, at)
			}
		}
	}
}

// A power failure leaves a note that is older, and true: it never keeps a log from being opened. What was synced is not forgotten.
func TestNoteOfTheEndIsNeverAhead(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 1))
		d := NewMemDisk(1024)
		last := uint64(0)
		for range 3 {
			w := openMem(t, d)
			if got, err := w.LastIndex(); w.lost != nil || err != nil || got != last {
				t.Fatalf("seed %d: got last entry %d, lost %v, %v; want %d", seed, got, w.lost, err, last)
			}
			synced := uint64(0)
			for range 1 + random.IntN(20) {
				if err := w.StoreLogs(entriesOf(last+1, 1, random.IntN(200))); err != nil {
					t.Fatal(err)
				}
				last++
				if random.IntN(5) == 0 {
					w.end.synced = w.end.synced.Add(-endSync)
					if err := w.end.sync(); err != nil {
						t.Fatal(err)
					}
					synced = last
				}
				if random.IntN(10) == 0 { // the end is replaced, as by another leader
					if err := w.DeleteRange(last, last); err != nil {
						t.Fatal(err)
					}
					last--
				}
			}
			w.Close()
			d = d.LosePower(random.IntN(101), random)
			if got, err := (&endNote{files: memVFS{d}}).read(); err != nil || got.index < synced && synced > 0 {
				t.Fatalf("seed %d: got a note of entry %d, %v; that of %d was synced", seed, got.index, err, synced)
			}
		}
	}
}

// A node that has lost the end of its log does not start, and says which entries; who takes the place of its state must have them.
func TestNodeThatForgetsDoesNotStart(t *testing.T) {
	lane.Integration(t)
	c := newCluster(t, 1, nil, nil)
	l := c.leader()
	var last uint64
	for i := range 20 {
		last = c.propose(l, fmt.Sprintf("command <%04d>", i))
	}
	c.stop(l.id)
	l.sm.rollBack(0)
	names, err := filepath.Glob(filepath.Join(l.dir, walDir, "*.wal"))
	if err != nil || len(names) != 1 {
		t.Fatalf("files of the log: got %v, %v, want one", names, err)
	}
	raw, err := os.ReadFile(names[0])
	if err != nil {
		t.Fatal(err)
	}
	clear(raw[strings.Index(string(raw), "command <0010>"):])
	if err := os.WriteFile(names[0], raw, 0o600); err != nil {
		t.Fatal(err)
	}
	if end, err := LogEnd(l.dir); err != nil || end < last {
		t.Errorf("end of the log: got %d, %v, want at least %d", end, err, last)
	}
	if _, err := OpenOffline(l.dir, false); !errors.Is(err, ErrCorrupt) {
		t.Errorf("open offline: got %v, want ErrCorrupt", err)
	}
	var e *Evidence
	if err := c.tryStart(l.id); !errors.As(err, &e) || e.End <= last {
		t.Errorf("start: got %v, want evidence about entries up to %d", err, last)
	}
	if err := c.tryStart(l.id); !errors.Is(err, ErrQuarantined) {
		t.Errorf("start again: got %v, want ErrQuarantined", err)
	}
}
