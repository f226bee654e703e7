package ledger_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/test/lane"
)

// scrubbed is a ledger on the disk with a few hundred leaves.
func scrubbed(t *testing.T, damaged func(error)) (*ledgertest.Fixture, string) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "state")
	f := ledgertest.NewWith(t, ledgertest.Options{Level: 2, Kinds: usageKinds(&counter{}), Config: func(c *ledger.Config) {
		c.FS, c.Dir, c.Damaged = vfs.Default, dir, damaged
	}})
	user := f.Register("user", registry.Service)
	for range 3 {
		var events []ledgertest.Signed
		for range 200 {
			events = append(events, f.Event(user, "plain", countBody{N: 1}))
		}
		for len(events) > 0 {
			f.SubmitBatch(events[:100]...)
			events = events[100:]
		}
		f.Seal()
	}
	if err := f.Log.Sync(); err != nil {
		t.Fatal(err)
	}
	return f, dir
}

// A scrub reads everything and compares leaves with tiles and heads.
func TestScrub(t *testing.T) {
	f, dir := scrubbed(t, nil)
	r, err := f.Log.Scrub(t.Context(), 1<<40)
	if err != nil {
		t.Fatal(err)
	}
	if r.Index != f.Log.AppliedIndex() || r.Leaves < 600 || r.Tiles < 2 || r.Heads < 3 || r.Bytes == 0 || r.Rows < r.Leaves {
		t.Errorf("got %+v, want all of the state at %d", r, f.Log.AppliedIndex())
	}
	if _, err := os.Stat(filepath.Join(filepath.Dir(dir), "scrub")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the copy is left: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := f.Log.Scrub(ctx, 1); err != nil && !errors.Is(err, context.Canceled) {
		t.Errorf("canceled: got %v", err)
	}
}

// TestPurgeWaitsForScrub shows that nothing is called purged while a scrub reads a copy with the files of then, and that a copy that a
// scrub of an earlier process has left is deleted.
func TestPurgeWaitsForScrub(t *testing.T) {
	f, dir := scrubbed(t, nil)
	var r ledger.EventResult
	for range 40 { // more than a scrub reads before it pauses
		r, _ = beside(t, f, f.Event(f.Authority, "plain", countBody{N: 1}), strings.Repeat("what Ada wrote", 4<<10))
	}
	copied := filepath.Join(filepath.Dir(dir), "scrub")
	there := func() bool { _, err := os.Stat(copied); return err == nil }
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() { _, err := f.Log.Scrub(ctx, 1); ended <- err }()
	for !there() {
		select {
		case err := <-ended:
			t.Fatalf("scrub: %v", err)
		default:
		}
	}
	f.Accepted(f.Submit(f.Event(f.Authority, registry.KindErase, &registry.EraseBody{Index: r.Index}))...)
	short, stop := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer stop()
	if n, err := f.Log.PurgeErased(short); n != 0 || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("purge beside a scrub: got %d, %v, want to wait", n, err)
	}
	cancel()
	<-ended
	if err := os.Mkdir(copied, 0o700); err != nil {
		t.Fatal(err)
	}
	if n, err := f.Log.PurgeErased(t.Context()); n != 1 || err != nil || there() {
		t.Errorf("purge: got %d, %v, a copy is left: %t; want 1, none", n, err, there())
	}
}

// Raft 10: a flipped bit in a table file, or in a file of values, is found by the scrub and by a read, and nothing wrong is returned. The
// store says so to whoever has to stop the node.
func TestRaft10BitFlipInTable(t *testing.T) {
	lane.Volume(t)
	for _, ext := range []string{".sst", ".blob"} {
		var told atomic.Pointer[error]
		f, dir := scrubbed(t, func(err error) { told.CompareAndSwap(nil, &err) })
		slot := f.Slot
		flips := 0
		err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ext) {
				return err
			}
			b, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			// In the middle of what is stored, not in the footer: that would keep the file from being opened at all.
			file, err := os.OpenFile(path, os.O_RDWR, 0)
			if err != nil {
				return err
			}
			flips++
			at := int64(len(b) / 3)
			_, err = file.WriteAt([]byte{b[at] ^ 0x10}, at)
			return errors.Join(err, file.Close())
		})
		if err != nil {
			t.Fatal(err)
		}
		if flips == 0 {
			if ext == ".blob" {
				continue // values this small stay in the tables
			}
			t.Fatal("there is no table file")
		}
		if _, err := f.Log.Scrub(t.Context(), 1<<40); !errors.Is(err, ledger.ErrCorrupt) {
			t.Errorf("%s: scrub: got %v, want %v", ext, err, ledger.ErrCorrupt)
		}
		// Reads give what was written, or an error.
		s, err := f.Log.Read()
		if err == nil {
			failed := 0
			head, herr := s.Head(slot)
			for i := range head.Size {
				if _, err := s.Event(slot, i); err != nil {
					if failed++; failed == 1 {
						t.Logf("%s: %.200v", ext, err)
					}
				}
			}
			err = errors.Join(herr, s.Close())
			if failed == 0 && told.Load() == nil && err == nil {
				t.Errorf("%s: every leaf was read", ext)
			}
			t.Logf("%s: %d of %d leaves cannot be read", ext, failed, head.Size)
		}
		if err := f.Log.Quarantine(*told.Load()); err != nil {
			t.Fatal(err)
		}
		if _, err := ledger.Open(ledger.Config{Dir: dir}); !errors.Is(err, ledger.ErrQuarantined) || !strings.Contains(err.Error(), "checksum") {
			t.Errorf("%s: open: got %v, want %v and the reason", ext, err, ledger.ErrQuarantined)
		}
		if p := told.Load(); p == nil || !errors.Is(*p, ledger.ErrCorrupt) {
			t.Errorf("%s: nobody was told", ext)
		}
	}
}

// What has the right checksum and is not what belongs there is found by the hashes: leaves, tiles and heads that do not fit each other.
func TestScrubComparesLeavesWithHeads(t *testing.T) {
	u64 := func(n uint64) []byte { return binary.BigEndian.AppendUint64(nil, n) }
	flip := func(at int) func([]byte) []byte {
		return func(b []byte) []byte { b[(at+len(b))%len(b)] ^= 1; return b }
	}
	sealed := func(b []byte) []byte {
		h, err := verify.DecodeHeadLeaf(b)
		if err != nil {
			t.Fatal(err)
		}
		h.Root[0] ^= 1
		out, err := h.Encode()
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	for _, c := range []struct {
		name   string
		table  ledger.Table
		key    []byte
		change func([]byte) []byte
	}{
		{"leaf", 0x03, u64(300), flip(-1)},
		{"missing leaf", 0x03, u64(300), nil},
		{"last leaf is missing", 0x03, u64(601), nil},
		{"tile", 0x06, append([]byte{0}, u64(1)...), flip(40)},
		{"sealed head", 0x08, u64(2), sealed},
		{"sealed head that does not parse", 0x08, u64(2), flip(0)},
	} {
		f, _ := scrubbed(t, nil)
		if err := f.Log.PutRow(c.table, f.Slot, c.key, c.change); err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		if _, err := f.Log.Scrub(t.Context(), 1<<40); !errors.Is(err, ledger.ErrCorrupt) {
			t.Errorf("%s: got %v, want %v", c.name, err, ledger.ErrCorrupt)
		}
	}
}

// quietPebble drops what the store says.
type quietPebble struct{}

func (quietPebble) Infof(string, ...any)  {}
func (quietPebble) Errorf(string, ...any) {}
func (quietPebble) Fatalf(string, ...any) {}

// A bit of a stored hash flips on its way to the disk, so that every checksum of the store is right (as in a log of 2022 that it
// ended): the scrub compares hashes with leaves and finds it. Nothing is signed over it by a quorum: the other nodes computed the right one.
func TestTlog02FlippedHashWithRightChecksums(t *testing.T) {
	f, dir := scrubbed(t, nil)
	if err := f.Log.Close(); err != nil {
		t.Fatal(err)
	}
	const tiles = 0x06 // the table of hashes
	db, err := pebble.Open(dir, &pebble.Options{FS: vfs.Default, FormatMajorVersion: store.Format, Logger: quietPebble{}})
	if err != nil {
		t.Fatal(err)
	}
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: []byte{tiles}, UpperBound: []byte{tiles + 1}})
	if err != nil {
		t.Fatal(err)
	}
	var key, value []byte
	for ok := it.First(); ok; ok = it.Next() {
		v, err := it.ValueAndErr()
		if err != nil {
			t.Fatal(err)
		}
		if len(v) >= 200*32 && binary.BigEndian.Uint32(it.Key()[1:5]) == f.Slot {
			key, value = bytes.Clone(it.Key()), bytes.Clone(v)
			break
		}
	}
	if err := it.Close(); err != nil || key == nil {
		t.Fatalf("no tile with 200 hashes of the tenant: %v", err)
	}
	value[100*32+7] ^= 1
	err = errors.Join(db.Set(key, value, pebble.Sync), db.Flush(), db.Close())
	if err != nil {
		t.Fatal(err)
	}
	f.Log = f.Open(f.Config)
	if _, err := f.Log.Scrub(t.Context(), 1<<40); !errors.Is(err, ledger.ErrCorrupt) {
		t.Errorf("got %v, want %v", err, ledger.ErrCorrupt)
	}
}
