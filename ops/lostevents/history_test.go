package lostevents

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/billing/lost"
	"github.com/creto-systems/creto/internal/bucket"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/restorelog"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/ops/archive"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/restorereview"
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
	coverage    Coverage // of the last restore
}

func newWorld(t *testing.T) *world { return newWorldAt(t, level.Archive) }

func newWorldAt(t *testing.T, active uint32) *world {
	w := &world{t: t, dir: t.TempDir()}
	m := meter.New()
	w.Fixture = ledgertest.NewWith(t, ledgertest.Options{Kinds: slices.Concat(m.Kinds(), catalog.New().Kinds(), oversight.New(oversight.Config{}).Kinds(), signin.Kinds(m), lost.Kinds(), restorereview.Kinds()), Level: active})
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

// restore replaces the world's log with a restored one, which has recorded what c leads to.
func (w *world) restore(backup []byte, c Config) (report Tenant) {
	w.RestoreRecording(backup, nil, nil, func(log *restorelog.Writer, restored *ledger.Snapshot) {
		c.Log, c.Backup = log, restored
		all := must(Record(w.t.Context(), c))
		if w.coverage = all.Coverage; len(all.Tenants) > 0 {
			report = all.Tenants[0]
		}
	})
	return report
}

// report restores a backup with the archive.
func (w *world) report(backup []byte, trust *verify.Trust) Tenant {
	return w.restore(backup, Config{Archive: "file://" + w.dir, Trusts: []*verify.Trust{trust}})
}

func (w *world) status(who *ledgertest.Identity) registry.Status {
	snap := w.Read()
	defer snap.Close()
	v := must(snap.View(must(snap.Tenant(w.Tenant))))
	return must(registry.ResolveIdentity(ledger.RegistryView(v), who.ID, v.NextIndex())).Status
}

// want checks who is listed and suspended, and that the warnings have exactly these phrases.
func (w *world) want(r Tenant, suspended []*ledgertest.Identity, problems ...string) {
	w.t.Helper()
	var got, want, warnings []string
	for _, item := range r.Items {
		if item.Class == restorereview.Warning {
			warnings = append(warnings, item.Text)
		} else {
			got = append(got, item.Text)
		}
	}
	for _, who := range suspended {
		if want = append(want, "Suspended "+who.ID.String()); w.status(who) != registry.Suspended {
			w.t.Errorf("%s is %s after the restore", who.ID, w.status(who))
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		w.t.Errorf("changes (-want +got):\n%s", diff)
	}
	isMissing := func(problem string) bool { return !strings.Contains(strings.Join(warnings, "\n"), problem) }
	if len(warnings) != len(problems) || slices.ContainsFunc(problems, isMissing) {
		w.t.Errorf("got the warnings %q, want %q", warnings, problems)
	}
}

func identities(who ...*ledgertest.Identity) []*ledgertest.Identity { return who }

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
	w.want(r, identities(w.bo, w.cy))
	if got := r.Through; time.Unix(0, last).Sub(got).Abs() > time.Second/2 {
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
	w.want(w.report(backup, trust), identities(w.cy), "permanent.zst is missing")
	if err := os.WriteFile(part, []byte("changed"), 0o600); err != nil {
		t.Fatal(err)
	}
	w.want(w.report(backup, trust), identities(w.cy), "permanent.zst is damaged")
	remove(objects(".manifest")[1])
	w.want(w.report(backup, trust), identities(w.cy), "manifest is missing", "could not be linked to this backup: 1")
	remove(part)
	w.want(w.report(backup, trust), identities(w.cy), "segment 20", "could not be linked to this backup: 1")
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

	w.want(w.report(second, both), identities(w.cy))
	w.want(w.report(first, oldTrust), identities(w.ada), "cannot be verified", "another restore")
	// The restored cluster's objects extend the first backup too, but begin with that restore.
	w.want(w.report(first, both), identities(w.ada, w.bo, w.cy))
}

func TestUnreadArchiveIsAWarning(t *testing.T) {
	w := newWorld(t)
	backup, trusts := w.Backup(), []*verify.Trust{w.Trust()}
	other := *w.Trust()
	other.LedgerID[0]++
	w.want(w.restore(backup, Config{Archive: "file://" + w.dir}), nil, "this ledger's trust file")
	w.want(w.restore(backup, Config{Archive: "file://" + w.dir, Trusts: []*verify.Trust{&other}}), nil, "this ledger's trust file")
	w.want(w.restore(backup, Config{Archive: "bucket", Trusts: trusts}), nil, "cannot be opened")
	w.want(w.restore(backup, Config{Archive: "file://" + w.dir + "/gone", Trusts: trusts}), nil, "cannot be read")
}

// snapshot returns the current state, which stays readable after a restore.
func (w *world) snapshot() []*ledger.Snapshot {
	snap := w.Read()
	w.t.Cleanup(func() { snap.Close() })
	return []*ledger.Snapshot{snap}
}

func TestLaterLogContinuesTheArchive(t *testing.T) {
	w := newWorld(t)
	backup, trust := w.Backup(), w.Trust()
	w.suspend(w.ada)
	w.archive()
	w.suspend(w.bo)
	w.suspend(w.cy)
	w.Accepted(w.Submit(w.Event(w.Authority, registry.KindResume, &registry.StatusBody{ID: w.cy.ID, Reason: "back"}))...)
	later := w.snapshot()
	w.want(w.restore(backup, Config{Later: later, Archive: "file://" + w.dir, Trusts: []*verify.Trust{trust}}), identities(w.ada, w.bo))
	w.want(w.restore(backup, Config{Later: later}), identities(w.ada, w.bo))
	if got := w.status(w.cy); got != registry.Active {
		t.Errorf("a person who was resumed again is %s", got)
	}
}

func TestLaterRevocationCanBeKeptOrUndone(t *testing.T) {
	w := newWorld(t)
	backup := w.Backup()
	w.Accepted(w.Submit(w.Event(w.Authority, registry.KindRevoke, &registry.StatusBody{ID: w.ada.ID, Reason: "left"}))...)
	later := w.snapshot()
	for want, keep := range map[registry.Status]bool{registry.Revoked: true, registry.Active: false} {
		item := w.restore(backup, Config{Later: later}).Items[0]
		if got := w.status(w.ada); got != registry.Suspended || !item.InForce || item.Class != restorereview.Stop {
			t.Fatalf("before the review: got %s and %+v, want a suspension that is selected", got, item)
		}
		step := item.Undo
		if keep {
			step = item.Repeat
		}
		w.Accepted(w.Submit(w.Event(w.Authority, step.Kind, rawBody(step.Body)))...)
		if got := w.status(w.ada); got != want {
			t.Errorf("after the review: got %s, want %s", got, want)
		}
	}
}

type rawBody []byte

func (b rawBody) Encode() ([]byte, error) { return b, nil }

func TestUnreplayedChangesAreOnlyListed(t *testing.T) {
	w := newWorld(t)
	backup := w.Backup()
	w.suspend(w.ada)
	command := must(ledger.DecodeCommand(w.Entries[len(w.Entries)-1].Data))
	items := w.restore(backup, Config{Unreplayed: []*ledger.Command{command}}).Items
	if len(items) != 1 || items[0].Class != restorereview.Unconfirmed || items[0].Repeat == nil || w.status(w.ada) != registry.Active {
		t.Errorf("got %+v and the status %s, want one unconfirmed item that is not in force", items, w.status(w.ada))
	}
}

func TestRolledBackHistoryIsListed(t *testing.T) {
	w := newWorld(t)
	first := w.Backup()
	w.suspend(w.ada)
	later := w.snapshot()
	w.Restore(first)
	w.Certify()
	w.want(w.restore(w.Backup(), Config{Later: later}), identities(w.ada), "another history")
}

// Only the commands that the admins' statement counts can be signed in another's name.
func TestRunningNodeCannotRecord(t *testing.T) {
	w := newWorld(t)
	w.RestoreRecording(w.Backup(), nil, nil, func(log *restorelog.Writer, _ *ledger.Snapshot) {
		must(log.Record(w.Tenant, restorelog.Event{Event: nhi.Event{Kind: restorereview.KindItem, Body: canon.MustMarshal(warning("x"))}}))
	})
	late := w.Entries[len(w.Entries)-1].Data
	if r := must(w.TryApplyRaw(late)).([]ledger.EventResult)[0]; r.State != ledger.Invalid {
		t.Errorf("got %s, want the command refused before its ID is looked up", r.State)
	}
}

// An invoice is refused before the end of its period, so the old certificate must not hold time back.
func TestRecordedEventsAreNotBackdated(t *testing.T) {
	w := newWorld(t)
	w.Certify()
	backup := w.Backup()
	w.Advance(48 * time.Hour)
	w.Certify()
	w.suspend(w.ada)
	later := w.snapshot()
	w.restore(backup, Config{Later: later})
	if got, lost := w.snapshot()[0].Time(), later[0].Time(); got < lost {
		t.Errorf("recorded %v before the event happened", time.Duration(lost-got))
	}
}

// The old cluster can be lost before it has carried out an erasure that it has accepted.
func TestLaterErasureIsRepeated(t *testing.T) {
	w := newWorld(t)
	backup := w.Backup()
	w.Accepted(w.Submit(w.Event(w.Authority, ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: w.ada.ID}))...)
	item := w.restore(backup, Config{Later: w.snapshot()}).Items[0]
	snap := w.snapshot()[0]
	if jobs := must(snap.EraseDue(must(snap.Tenant(w.Tenant)))); !item.InForce || item.Repeat != nil || len(jobs) != 1 {
		t.Errorf("got %+v and the jobs %v, want one erasure that needs no admin", item, jobs)
	}
}
