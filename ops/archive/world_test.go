package archive_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/evidence/archivecopy"
	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/ops/archive"
)

const day = 24 * time.Hour

var errInjected = errors.New("injected failure")

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// faults counts operations on the bucket and the cluster, and fails the selected ones.
type faults struct {
	bucket.Bucket
	fail   func(op, name string) bool
	damage func(name string, object []byte) []byte
	lock   uint64
	gets   int
	cold   string // the name of an object
}

func (f *faults) check(op, name string) error {
	if f.fail != nil && f.fail(op, name) {
		return errInjected
	}
	return nil
}

func (f *faults) Create(ctx context.Context, name string, data []byte, lockFrom time.Time) error {
	if err := f.check("create", name); err != nil {
		return err
	}
	if f.damage != nil {
		data = f.damage(name, data)
	}
	return f.Bucket.Create(ctx, name, data, lockFrom)
}

func (f *faults) Get(ctx context.Context, name string, maxBytes int64) ([]byte, error) {
	f.gets++
	if err := f.check("get", name); err != nil {
		return nil, err
	}
	return f.Bucket.Get(ctx, name, maxBytes)
}

func (f *faults) List(ctx context.Context, dir string) ([]bucket.Object, error) {
	if err := f.check("list", dir); err != nil {
		return nil, err
	}
	objects, err := f.Bucket.List(ctx, dir)
	for i := range objects {
		objects[i].Cold = objects[i].Name == f.cold
	}
	return objects, err
}

func (f *faults) LockDays(context.Context) (uint64, error) { return f.lock, f.check("lock", "") }

// handler accepts every event. A claim stays open until a report names it.
type handler struct{}

const (
	tableClosed   = 0xf0
	tableFinished = 0xf1
)

type body struct {
	Topic uint64 `cbor:"1,keyasint"`
}

func (handler) Name() string           { return "test" }
func (handler) Tables() []ledger.Table { return []ledger.Table{tableClosed, tableFinished} }
func (handler) Expire(ledger.View, ledger.Timer, ledger.Stamp) ledger.Decision {
	return ledger.Decision{}
}

func (handler) Decide(v ledger.View, ev *ledger.Event, _ ledger.Stamp) ledger.Decision {
	if b := new(body); ev.Kind == "test.recall" && canon.Unmarshal(ev.Body, b) == nil {
		if r, ok := ledger.Recalled(v, b.Topic, ev.Verdict.Quotes); ok {
			return ledger.Decision{Detail: r.Detail}
		}
		return ledger.Decision{Outcome: verify.OutcomeNotFound}
	}
	if ev.Kind == "sandbox.report" {
		return ledger.Decision{Writes: []ledger.Write{{Table: tableClosed, Key: []byte{1}, Value: []byte{1}}}}
	}
	if ev.Seq.N%7 == 0 && ev.Kind == "usage" {
		return ledger.Decision{Outcome: verify.OutcomeLimit, Detail: ev.Body}
	}
	return ledger.Decision{Detail: ev.Body}
}

func kinds() []ledger.Kind {
	topics := func(ev *nhi.Event, _ bool) []ledger.Topic { return []ledger.Topic{{1, ev.Body[len(ev.Body)-1]}} }
	open := func(v ledger.View, _ *verify.Leaf, _ []byte) bool {
		_, closed := v.Get(tableClosed, []byte{1})
		return !closed
	}
	expires := func(ledger.View, ledger.Recorded) bool { return true }
	pruned := func(ledger.View, *verify.Leaf) []ledger.Write { return nil }
	finished := func(_ ledger.View, leaf *verify.Leaf) ([]ledger.Write, bool) {
		return []ledger.Write{{Table: tableFinished, Key: binary.BigEndian.AppendUint64(nil, leaf.Index), Value: []byte{1}}}, true
	}
	forget := func(v ledger.View, from, to uint64) (writes []ledger.Write) {
		for index := from; index < to; index++ {
			key := binary.BigEndian.AppendUint64(nil, index)
			if _, ok := v.Get(tableFinished, key); ok {
				writes = append(writes, ledger.Write{Table: tableFinished, Key: key, Delete: true})
			}
		}
		return writes
	}
	return []ledger.Kind{
		{Name: "usage", Handler: handler{}, Topics: topics},
		{Name: "approval.request", Handler: handler{}},
		{Name: "approval.call", Handler: handler{}, Expires: expires, Pruned: pruned, Finished: finished, Forget: forget},
		{Name: "sandbox.claim", Handler: handler{}, Open: open},
		{Name: "sandbox.report", Handler: handler{}},
		{Name: "quota.writeoff", Handler: handler{}},
		{Name: "test.recall", Handler: handler{}},
	}
}

// world is a ledger whose leader archives to a directory and keeps 10 days.
type world struct {
	*ledgertest.Fixture
	t        *testing.T
	dir      string
	bucket   *faults
	reader   *archive.Reader
	archiver *archive.Archiver
	tenant   ledger.Tenant
	random   *rand.Rand
	people   []*ledgertest.Identity
	agents   []*ledgertest.Identity
	links    []*ledgertest.Link
	audited  uint64 // epoch
}

func newWorld(t *testing.T) *world { return newWorldAt(t, level.Supported) }

func newWorldAt(t *testing.T, active uint32) *world {
	w := &world{t: t, dir: t.TempDir(), random: rand.New(rand.NewPCG(53, 1))}
	w.bucket = &faults{Bucket: must(bucket.Open("file://" + w.dir))}
	w.reader = archive.NewReader(t.Context(), w.bucket)
	w.Fixture = ledgertest.NewWith(t, ledgertest.Options{Kinds: kinds(), Level: active, Config: func(c *ledger.Config) {
		c.Archive = w.reader
		c.LazySignatures = active >= level.EarlyEviction
	}})
	w.read(func(s *ledger.Snapshot) { w.tenant = must(s.Tenant(w.Tenant)) })
	for i := range 2 {
		person, agent := w.Register(fmt.Sprint("person", i), registry.Human), w.Register(fmt.Sprint("agent", i), registry.Agent)
		w.people, w.agents, w.links = append(w.people, person), append(w.agents, agent), append(w.links, w.Delegate(nil, person, agent, nil))
	}
	w.newLeader()
	return w
}

func (w *world) newLeader() {
	w.archiver = archive.New(archive.Config{Log: w.Log, Cluster: cluster{w}, Bucket: w.bucket, Reader: w.reader, KeepLocal: 10 * day, Logger: slog.New(slog.DiscardHandler)})
}

// restart reopens the log, which empties its cache of objects.
func (w *world) restart() {
	if err := errors.Join(w.Log.Sync(), w.Log.Close()); err != nil {
		w.t.Fatal(err)
	}
	w.Log = w.Open(w.Config)
	w.newLeader()
}

type cluster struct{ w *world }

func (cluster) Leading() bool { return true }
func (c cluster) Now() int64  { return c.w.Now }

func (c cluster) Propose(_ context.Context, command *ledger.Command) (any, error) {
	if err := c.w.bucket.check("propose", ""); err != nil {
		return nil, err
	}
	return c.w.TryApply(command)
}

func (c cluster) Audited(context.Context) uint64 { return c.w.audited }

func (c cluster) Anchor(context.Context, nhi.ID, uint64) (ledger.Anchor, error) {
	c.w.Seal()
	return c.w.Fixture.Anchor(), c.w.bucket.check("anchor", "")
}

func (w *world) read(fn func(*ledger.Snapshot)) {
	s := w.Read()
	defer s.Close()
	fn(s)
}

func (w *world) status() (st ledger.ArchiveStatus) {
	w.read(func(s *ledger.Snapshot) { st = must(s.ArchiveStatus(w.Slot)) })
	return st
}

func (w *world) pass(d time.Duration) {
	w.Advance(d)
	w.Certify()
}

func (w *world) event(who int, kind string) ledgertest.Signed {
	return w.Under(w.links[who], w.agents[who], kind, nhi.ID{byte(1 + w.random.IntN(3))}, body{uint64(w.random.IntN(20))})
}

const secret = "erasable arguments"

// request submits an event with an addendum.
func (w *world) request(who int) uint64 { return w.withAddendum(who, "approval.request") }

func (w *world) withAddendum(who int, kind string) uint64 {
	data := nhi.Addendum{Salt: [16]byte{byte(w.random.Uint32())}, Data: []byte(secret)}
	kek := must(keyring.NewFileKEK(ledgertest.Seed("kek")[:32], ledgertest.Random("kek")))
	sealed := must(keyring.SealAddendum(kek, ledgertest.Random("seal"), w.LedgerID, w.Tenant, data))
	s := w.event(who, kind)
	s.Event.Addenda = []nhi.Digest{nhi.AddendumDigest(data)}
	return w.Accepted(w.SubmitCommand(&ledger.Command{
		Tenant: w.Tenant, Envelopes: [][]byte{w.Sign(s)}, Addenda: []ledger.SealedAddenda{{Sealed: []keyring.SealedAddendum{sealed}}},
	})...).Index
}

// work submits a mix of all classes, alone and in batches, over some days.
func (w *world) work(days int) {
	for range days {
		for range 3 {
			who := w.random.IntN(len(w.agents))
			var batch []ledgertest.Signed
			for range 1 + w.random.IntN(40) {
				batch = append(batch, w.event(who, []string{"usage", "usage", "usage", "approval.request"}[w.random.IntN(4)]))
			}
			w.SubmitBatch(batch...)
			w.Submit(w.event(who, "usage"), w.event(who, "sandbox.claim"), w.Event(w.people[who], "usage", body{1}))
			w.request(who)
			w.Seal()
			w.pass(8 * time.Hour)
		}
	}
}

// settle runs the leader's archiving and pruning until nothing is left to do.
func (w *world) settle() error {
	for range 1000 {
		var due []ledger.RetentionClass
		w.read(func(s *ledger.Snapshot) { due = must(s.PruneDue(w.tenant, w.Now)) })
		for _, class := range due {
			w.Apply(&ledger.Command{Type: ledger.CommandPrune, Tenant: w.Tenant, Class: class})
		}
		if worked, err := w.archiver.Round(w.t.Context()); !worked && len(due) == 0 {
			return err
		}
	}
	w.t.Fatal("the leader does not come to an end")
	return nil
}

func (w *world) mustSettle() {
	w.t.Helper()
	if err := w.settle(); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) keep(class ledger.RetentionClass, days uint64) {
	keep := []ledger.ClassDays{{Class: class, Days: days}}
	w.Accepted(w.Submit(w.SystemEvent(w.Admin, ledger.KindRetentionTerms, &ledger.TermsBody{Floors: keep, LogDays: 1, BackupDays: 1}))...)
	w.Accepted(w.Submit(w.Event(w.Authority, ledger.KindRetentionSet, &ledger.RetentionBody{Classes: keep}))...)
}

// objects returns the paths of the objects whose names end in a suffix.
func (w *world) objects(suffix string) (paths []string) {
	_ = filepath.WalkDir(w.dir, func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && strings.HasSuffix(path, suffix) {
			paths = append(paths, path)
		}
		return err
	})
	return paths
}

func overwrite(path string, content []byte) {
	_ = os.Remove(path)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		panic(err)
	}
}

func (w *world) verifyCopy() (*verify.Report, error) {
	r, err := archivecopy.Verify(w.t.Context(), w.dir, w.Trust(), evidence.Options{})
	return r.Report, err
}

// wantCleanCopy requires an archive that verifies and has no stray objects.
func (w *world) wantCleanCopy() {
	w.t.Helper()
	r, err := w.verifyCopy()
	if err != nil || strings.Contains(strings.Join(r.NotProved, ""), "restore") {
		w.t.Fatalf("verify the archive: %v, %q", err, r.NotProved)
	}
}
