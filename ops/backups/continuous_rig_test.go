package backups

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/backup"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// liveCluster is a real ledger without Raft, and a directory for its continuous backups.
type liveCluster struct {
	bucket.Bucket
	t     *testing.T
	f     *ledgertest.Fixture
	trust *verify.Trust
	stop  func() // ends the running Remote

	mu       sync.Mutex // guards f and the fields below
	signer   *ledgertest.Identity
	restore  string
	restored time.Time
	cold     []string // names of objects
	retained uint64   // first index of the Raft log
	skips    [][]byte
	listing  func() error // runs before each list
}

// live runs a test in virtual time.
func live(t *testing.T, test func(t *testing.T, c *liveCluster)) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(ledgertest.Start))
		f := ledgertest.NewWith(t, ledgertest.Options{Level: level.Supported, Voters: 2, Config: func(c *ledger.Config) { c.CacheBytes, c.MemTableSize = 1<<20, 1<<20 }})
		f.Seal()
		c := &liveCluster{Bucket: tempBucket(t), t: t, f: f, trust: f.Trust(), signer: f.Node, stop: func() {}}
		c.trust.Receipts = nil
		for _, v := range f.Voters {
			c.trust.Receipts = append(c.trust.Receipts, verify.TrustReceiptKey{Node: v.ID, Key: v.Key.Public().ID()})
		}
		defer func() { c.stop() }()
		time.Sleep(time.Second)
		test(t, c)
	})
}

func smallStore(dir string) ledger.Config {
	return ledger.Config{Dir: dir, CacheBytes: 1 << 20, MemTableSize: 1 << 20}
}

func orPanic[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (c *liveCluster) config() RemoteConfig {
	return RemoteConfig{Bucket: c, Cluster: c, Log: c, Logger: slog.New(slog.DiscardHandler)}
}

// start replaces the running Remote, as an election or a restart does.
func (c *liveCluster) start() *Remote {
	c.stop()
	r := NewRemote(c.config())
	ctx, cancel := context.WithCancel(c.t.Context())
	var wg sync.WaitGroup
	wg.Go(func() { _ = r.Run(ctx) })
	c.stop = func() { cancel(); wg.Wait() }
	synctest.Wait()
	return r
}

func (c *liveCluster) change(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.f.Now = max(c.f.Now, time.Now().UnixNano())
	f()
}

// register commits an event with an addendum, and returns its leaf.
func (c *liveCluster) register(name string) (leaf uint64) {
	c.change(func() {
		f, data := c.f, nhi.Addendum{Salt: [16]byte{1}, Data: []byte(name)}
		sealed := orPanic(keyring.SealAddendum(testKEK("first"), ledgertest.Random(name), f.LedgerID, f.Tenant, data))
		s := f.Event(f.Authority, registry.KindRegister, f.Registration(f.Tenant, ledgertest.NewIdentity(c.t, name, registry.Human)))
		s.Event.Addenda = []nhi.Digest{nhi.AddendumDigest(data)}
		leaf = f.Accepted(f.SubmitCommand(&ledger.Command{
			Tenant: f.Tenant, Envelopes: [][]byte{f.Sign(s)}, Addenda: []ledger.SealedAddenda{{Sealed: []keyring.SealedAddendum{sealed}}},
		})...).Index
	})
	return leaf
}

func testKEK(name string) *keyring.FileKEK {
	return orPanic(keyring.NewFileKEK(ledgertest.Seed(name)[:32], ledgertest.Random(name)))
}

func (c *liveCluster) erase(leaf uint64) {
	c.change(func() {
		c.f.Accepted(c.f.Submit(c.f.Event(c.f.Authority, registry.KindErase, &registry.EraseBody{Index: leaf}))...)
	})
}

// minute registers somebody, waits for the upload, and returns the ledger's index.
func (c *liveCluster) minute(name string) uint64 {
	c.register(name)
	advance(LogInterval)
	return c.f.Log.AppliedIndex()
}

// rollBack returns the ledger to an index.
func (c *liveCluster) rollBack(index uint64) {
	c.change(func() {
		c.f.Entries, c.f.Log = c.f.Entries[:index], c.f.Open(smallStore(c.t.TempDir()))
		orPanic(c.f.Log.Apply(c.f.Entries))
	})
}

func (c *liveCluster) objects() ([]entry, logRanges) {
	all, logs, err := list(c.t.Context(), c.Bucket, c.f.LedgerID)
	return orPanic(all, err), logs
}

// logTo returns the file of the log object that ends at an index.
func (c *liveCluster) logTo(index uint64) string {
	_, logs := c.objects()
	return c.file(logs[slices.IndexFunc(logs, func(s logRange) bool { return s.to == index })].name())
}

func (c *liveCluster) file(name string) string { return filepath.Join(bucket.Dir(c.String()), name) }

func (c *liveCluster) lose(file string) { orPanic(0, os.Remove(file)) }

func (c *liveCluster) damage(file string) {
	data := orPanic(os.ReadFile(file))
	data[len(data)/2] ^= 1
	c.lose(file)
	orPanic(0, os.WriteFile(file, data, 0o600))
}

// restored is the result of a restore.
type restored struct {
	*Replayed
	*ledger.Snapshot
	index    uint64
	warnings []string
}

func (c *liveCluster) tryRestore(until time.Time) (out restored, _ error) {
	d, err := fetchNewest(c.t.Context(), c, FetchConfig{Ledger: c.f.LedgerID, Dir: c.t.TempDir(), Until: until, Warn: func(text string) {
		out.warnings = append(out.warnings, text)
	}})
	if err != nil {
		return out, err
	}
	if out.Replayed, err = d.Replay(c.t.Context(), smallStore, c.trust); err != nil {
		return out, err
	}
	cfg := smallStore(c.t.TempDir())
	b := orPanic(backup.Restore(cfg, bytes.NewReader(orPanic(os.ReadFile(out.State))), bytes.NewReader(orPanic(os.ReadFile(out.Keyring)))))
	out.index, out.Snapshot = b.Index, orPanic(c.f.Open(cfg).Read())
	c.t.Cleanup(func() { _ = out.Close() })
	return out, nil
}

// wantRestore requires a restore to equal the ledger at an index, and to report a loss with a text, or none.
func (c *liveCluster) wantRestore(until time.Time, index uint64, loss string) restored {
	c.t.Helper()
	got, err := c.tryRestore(until)
	if err != nil {
		c.t.Fatal(err)
	}
	cfg := smallStore(c.t.TempDir())
	cfg.Skips = c.skips
	reference := c.f.Open(cfg)
	orPanic(reference.Apply(c.f.Entries[:index]))
	want := orPanic(reference.Read())
	defer want.Close()
	if got.index != index || got.StateHash() != want.StateHash() {
		c.t.Fatalf("got the state at %d and the loss %q, want the state at %d", got.index, got.Loss, index)
	}
	if (got.Loss == "") != (loss == "") || !bytes.Contains([]byte(got.Loss), []byte(loss)) {
		c.t.Fatalf("got the loss %q, want %q", got.Loss, loss)
	}
	return got
}

func (r restored) wantReadable(t *testing.T, want map[uint64]bool) {
	t.Helper()
	for leaf, readable := range want {
		if got := orPanic(r.Addendum(1, leaf, 0)) != nil; got != readable {
			t.Errorf("leaf %d: got readable %t, want %t", leaf, got, readable)
		}
	}
}

func (c *liveCluster) List(ctx context.Context, dir string) ([]bucket.Object, error) {
	return c.ListBetween(ctx, dir, "", "")
}

func (c *liveCluster) ListBetween(ctx context.Context, dir, after, before string) ([]bucket.Object, error) {
	var listing func() error
	if c.change(func() { listing = c.listing }); listing != nil {
		if err := listing(); err != nil {
			return nil, err
		}
	}
	objects, err := c.Bucket.ListBetween(ctx, dir, after, before)
	c.change(func() {
		for i, o := range objects {
			objects[i].Cold = slices.Contains(c.cold, o.Name)
		}
	})
	return objects, err
}

func (c *liveCluster) Ready() <-chan struct{}                  { return new(fakeNode).Ready() }
func (c *liveCluster) Leading() bool                           { return true }
func (c *liveCluster) Trust() (*verify.Trust, error)           { return c.trust, nil }
func (c *liveCluster) KeyringLifetime() (time.Duration, error) { return 35 * day, nil }
func (c *liveCluster) LedgerTime() (time.Time, error)          { return time.Now(), nil }

func (c *liveCluster) Ledger(context.Context) (l Ledger, _ error) {
	c.change(func() {
		l = Ledger{ID: c.f.LedgerID, Restore: c.restore, Restored: c.restored, HasTenant: true, Level: level.Supported, KeyringLifetime: 35 * day}
	})
	return l, nil
}

func (c *liveCluster) RestoreProof() (proof []byte, _ error) {
	c.change(func() { _, proof = describeRestore(c.f) })
	return proof, nil
}

func (c *liveCluster) Open(context.Context, backup.Content) (io.ReadCloser, error) {
	return nil, errors.New("continuous backups write only bases")
}

func (c *liveCluster) Snapshot(context.Context) (s *ledger.Snapshot, err error) {
	c.change(func() { s, err = c.f.Log.Read() })
	return s, err
}

func (c *liveCluster) Signer() (id nhi.ID, key nhi.Signer) {
	c.change(func() { id, key = c.signer.ID, c.signer.Key })
	return id, key
}

func (c *liveCluster) Skips() (skips [][]byte, _ error) {
	c.change(func() { skips = c.skips })
	return skips, nil
}

func (c *liveCluster) Commands(first, last uint64, visit func(ledger.Entry) error) (err error) {
	var entries []ledger.Entry
	c.change(func() {
		if entries = c.f.Entries[first-1 : last]; len(entries) > 0 && first < c.retained {
			entries, err = nil, ErrNotRetained
		}
	})
	for _, e := range entries {
		err = errors.Join(err, visit(e))
	}
	return err
}

func (c *liveCluster) OpenBase(ctx context.Context) (*Base, error) {
	snap := orPanic(c.Snapshot(ctx))
	file := func(content backup.Content) io.Reader {
		var b bytes.Buffer
		id, key := c.Signer()
		orPanic(backup.Write(snap, &b, backup.Options{Content: content, Node: id, Signer: key, Created: time.Now().UnixNano()}))
		return &b
	}
	return &Base{Closer: snap, Index: snap.Index(), Keyring: file(backup.Keyring), State: file(backup.State)}, nil
}
