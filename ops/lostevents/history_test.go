package lostevents

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/ops/archive"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// world is a ledger that archives to a directory.
type world struct {
	*ledgertest.Fixture
	t           *testing.T
	dir         string
	ada, bo, cy *ledgertest.Identity
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, dir: t.TempDir()}
	w.Fixture = ledgertest.NewWith(t, ledgertest.Options{Kinds: meter.New().Kinds(), Level: level.Archive})
	w.ada, w.bo, w.cy = w.Register("ada", registry.Human), w.Register("bo", registry.Human), w.Register("cy", registry.Human)
	return w
}

// cluster is the archiver's view of a world.
type cluster struct{ w *world }

func (cluster) Leading() bool { return true }
func (c cluster) Now() int64  { return c.w.Now }

func (c cluster) Propose(_ context.Context, command *ledger.Command) (any, error) {
	return c.w.TryApply(command)
}

func (cluster) Audited(context.Context) uint64 { return 0 }

func (c cluster) Anchor(context.Context, nhi.ID, uint64) (ledger.Anchor, error) {
	c.w.Seal()
	return c.w.Anchor(), nil
}

// archive writes one segment with all events that the archive lacks.
func (w *world) archive() {
	snap := w.Read()
	tenant := must(snap.Tenant(w.Tenant))
	size := must(snap.Head(w.Slot)).Size
	snap.Close()
	store := must(bucket.Open("file://" + w.dir))
	a := archive.New(archive.Config{Log: w.Log, Cluster: cluster{w}, Bucket: store, Logger: slog.New(slog.DiscardHandler)})
	for !must(a.Flush(w.t.Context(), tenant, size)) {
	}
}

func (w *world) suspend(who *ledgertest.Identity) {
	w.Advance(time.Second)
	w.Accepted(w.Submit(w.Event(w.Authority, registry.KindSuspend, &registry.StatusBody{ID: who.ID, Reason: "left"}))...)
}

// report reads the archive for a backup, which replaces the world's log.
func (w *world) report(backup []byte, trust *verify.Trust) *Report {
	w.Load(backup)
	snap := w.Read()
	defer snap.Close()
	return Read(w.t.Context(), Config{Backup: snap, Archive: "file://" + w.dir, Trust: trust})
}

// want checks who is listed as suspended, and that the problems have exactly these phrases.
func (w *world) want(r *Report, suspended []*ledgertest.Identity, problems ...string) {
	w.t.Helper()
	if len(r.Tenants) != 1 {
		w.t.Fatalf("got %+v, want one tenant", r)
	}
	var got, want []string
	for _, c := range r.Tenants[0].Changes {
		got = append(got, c.Repeat)
	}
	for _, who := range suspended {
		want = append(want, "creto identity suspend "+who.ID.String()+" --reason left")
	}
	if diff := cmp.Diff(want, got); diff != "" {
		w.t.Errorf("changes (-want +got):\n%s", diff)
	}
	text := r.Text()
	ok := strings.Contains(text, "UNKNOWN") && strings.Count(text, "WARNING") == len(problems)
	for _, problem := range problems {
		ok = ok && strings.Contains(text, problem)
	}
	if !ok {
		w.t.Errorf("got\n%s\nwant the warnings %q", text, problems)
	}
}

func people(who ...*ledgertest.Identity) []*ledgertest.Identity { return who }

func TestReadsAfterTheBackup(t *testing.T) {
	w := newWorld(t)
	w.archive()
	w.suspend(w.ada) // in the backup, and in a segment with lost events
	backup := w.Backup()
	w.suspend(w.bo)
	w.archive()
	w.suspend(w.cy)
	w.archive()
	last, trust := w.Now, w.Trust()
	r := w.report(backup, trust)
	w.want(r, people(w.bo, w.cy))
	if got := r.Tenants[0].Through; time.Unix(0, last).Sub(got).Abs() > time.Second/2 {
		t.Errorf("got events through %s, want %s", got, time.Unix(0, last).UTC())
	}

	objects := func(suffix string) []string { return must(filepath.Glob(w.dir + "/*/*/*" + suffix)) }
	remove := func(paths ...string) {
		for _, path := range paths {
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
		}
	}
	part := objects(".permanent.zst")[1]
	remove(part)
	w.want(w.report(backup, trust), people(w.cy), "permanent.zst is missing")
	if err := os.WriteFile(part, []byte("changed"), 0o600); err != nil {
		t.Fatal(err)
	}
	w.want(w.report(backup, trust), people(w.cy), "permanent.zst is damaged")
	remove(objects(".manifest")[1])
	w.want(w.report(backup, trust), nil, "manifest is missing", "could not be linked to this backup: 1")
	remove(part)
	w.want(w.report(backup, trust), nil, "segment 20", "could not be linked to this backup: 1")
	remove(objects("")...)
	w.want(w.report(backup, trust), nil, "no object of this tenant")
}

func TestSeparatesBranches(t *testing.T) {
	w := newWorld(t)
	first, oldTrust := w.Backup(), w.Trust()
	w.suspend(w.ada)
	for range 5 { // the abandoned branch is longer than the second backup
		w.archive()
	}
	w.Advance(time.Minute)
	w.Restore(first)
	w.Certify()
	w.suspend(w.bo)
	w.archive()
	// This trust file accepts the heads of both clusters.
	second, both := w.Backup(), w.Trust()
	key := must(verify.ParseVKey(w.VKey(verify.SpineOrigin(ledgertest.Cluster))))
	both.Logs, both.Quorum = append(both.Logs, verify.TrustLog{Key: key}), verify.QuorumNone
	w.suspend(w.cy)
	w.archive()

	w.want(w.report(second, both), people(w.cy))
	w.want(w.report(first, oldTrust), people(w.ada), "cannot be verified", "another restore")
	// The restored cluster's objects extend the first backup too, but begin with that restore.
	r := w.report(first, both)
	w.want(r, people(w.ada))
	if b := r.Tenants[0].Branches; len(b) != 1 || len(b[0].Changes) != 2 {
		t.Errorf("got the branches %+v, want one with both later suspensions", b)
	}
}

func TestUnreadArchiveIsNotEmpty(t *testing.T) {
	w := newWorld(t)
	snap := w.Read()
	defer snap.Close()
	other := *w.Trust()
	other.LedgerID[0]++
	for want, c := range map[string]Config{
		"no archive was given": {Trust: w.Trust()},
		"without a trust file": {Archive: "file://" + w.dir},
		"another ledger":       {Archive: "file://" + w.dir, Trust: &other},
		"cannot be opened":     {Archive: "bucket", Trust: w.Trust()},
		"cannot be read":       {Archive: "file://" + w.dir + "/gone", Trust: w.Trust()},
	} {
		c.Backup = snap
		if got := Read(t.Context(), c).Text(); !strings.Contains(got, "UNKNOWN") || !strings.Contains(got, want) {
			t.Errorf("got %q, want a warning with %q", got, want)
		}
	}
}
