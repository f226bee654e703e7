package archive_test

import (
	"errors"
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/segment"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/ops/archive"
	"github.com/creto-systems/creto/ops/backups"
)

// newAgedWorld has three days of events, each in its own segments, and then lets some days pass.
func newAgedWorld(t *testing.T, days int) *world {
	w := newWorldAt(t, level.ArchiveLosses)
	w.audited = math.MaxUint64
	w.work(3)
	for range days {
		w.pass(day)
	}
	w.mustSettle()
	return w
}

// acceptLoss does what `creto ledger archive --accept-loss` does.
func (w *world) acceptLoss() {
	found := must(w.archiver.Check(w.t.Context(), w.tenant))
	w.Accepted(w.Submit(w.Event(w.Authority, ledger.KindArchiveLoss, &found.Loss))...)
	w.Seal()
	w.pass(archive.MaxWait)
}

func (w *world) wantStopped() {
	w.t.Helper()
	if err := w.settle(); err == nil || !strings.Contains(err.Error(), "--accept-loss") {
		w.t.Fatalf("got %v, want a stop that names the way on", err)
	}
}

// wantOnlyLosses requires that each check reports accepted losses, and no other problem.
func (w *world) wantOnlyLosses() {
	w.t.Helper()
	w.archiver.CheckDue(w.t.Context())
	_ = w.archiver.ReviewReads(w.t.Context()) // the status has the result
	if st := w.archiver.Status(); st.Failing() || st.Lost.Count == 0 {
		w.t.Errorf("got %+v, want only lost objects", st)
	}
	w.read(func(s *ledger.Snapshot) {
		if r := must(backups.CheckArchive(w.t.Context(), s, "file://"+w.dir)); r.Lost == 0 || r.Bad != nil {
			w.t.Errorf("the restore test got %+v, want only lost objects", r)
		}
	})
	r, err := w.verifyCopy()
	isOther := func(s verify.Step) bool { return !strings.Contains(s.Detail, "it is lost; an admin accepted that") }
	if err == nil || r.OK || slices.ContainsFunc(r.Steps, isOther) {
		w.t.Errorf("the verifier got %v and %+v, want a failure for only lost objects", err, r.Steps)
	}
	w.wantReplayable()
	must(w.Log.Scrub(w.t.Context(), 1<<40))
}

func TestEvictionPassesALostObject(t *testing.T) {
	w := newAgedWorld(t, 3)
	var first uint64
	w.read(func(s *ledger.Snapshot) { first = w.list(s, ledger.Query{Kind: "usage"})[0] })
	path := w.objects(".usage.zst")[0]
	original := must(os.ReadFile(path))
	must(0, os.Remove(path))
	w.restart()
	w.pass(11 * day)
	w.wantStopped()
	if st := w.status(); st.Evicted != 0 {
		t.Fatalf("got %+v, want no eviction before the loss is accepted", st)
	}

	w.acceptLoss()
	w.mustSettle()
	if st := w.status(); st.Evicted == 0 {
		t.Fatalf("got %+v, want eviction to go on", st)
	}
	loadSignature := func() (err error) {
		w.read(func(s *ledger.Snapshot) { err = s.LoadSignature(must(s.Event(w.Slot, first))) }) // the event itself must stay
		return err
	}
	if err := loadSignature(); !errors.Is(err, ledger.ErrLost) || errors.Is(err, ledger.ErrPruned) {
		t.Errorf("got %v, want a lost signature", err)
	}
	w.wantOnlyLosses()

	// The acceptance covers no other object.
	other := w.objects(".usage.zst")[0]
	must(0, os.Rename(other, path+"~"))
	if got := must(w.archiver.Check(t.Context(), w.tenant)); got.Missing != (archive.Objects{Count: 1, First: w.nameOf(other)}) {
		t.Errorf("got %+v, want %s missing", got, other)
	}
	if _, err := w.verifyCopy(); err == nil || !strings.Contains(err.Error(), w.nameOf(other)+": it is missing") {
		t.Errorf("got %v, want the new problem first", err)
	}
	must(0, os.Rename(path+"~", other))

	overwrite(path, original)
	if err := loadSignature(); err != nil {
		t.Errorf("got %v, want the signature once its object is back", err)
	}
	w.wantCleanCopy()
}

func TestArchivingGoesOnInAnEmptiedBucket(t *testing.T) {
	w := newAgedWorld(t, 9) // some events have left the nodes, and others only their signatures
	before := w.status()
	if before.Evicted == 0 || before.EvictedTo >= before.SignaturesTo {
		t.Fatalf("got %+v, want both stages", before)
	}
	for _, path := range w.objects("") {
		must(0, os.Remove(path))
	}
	w.restart()
	w.work(1)
	w.wantStopped()

	w.acceptLoss()
	w.pass(11 * day)
	w.mustSettle()
	if st := w.status(); st.Waiting != 0 || st.Evicted == before.Evicted {
		t.Fatalf("got %+v, want the new events archived and evicted", st)
	}
	w.read(func(s *ledger.Snapshot) {
		if _, err := s.List(w.Slot, ledger.Query{Kind: "usage"}); !errors.Is(err, ledger.ErrLost) {
			t.Errorf("got %v from a list of everything, want lost events", err)
		}
		if len(w.list(s, ledger.Query{Kind: "usage", FromIndex: before.To})) == 0 {
			t.Error("got no later events")
		}
	})
	w.wantOnlyLosses()
}

func TestWhoCanAcceptALoss(t *testing.T) {
	w := newAgedWorld(t, 0)
	loss := func(to uint64) *segment.Loss { return &segment.Loss{Ranges: []segment.LossRange{{Class: 1, To: to}}} }
	archived := w.status().To
	w.Want(verify.OutcomeUnauthorized, w.Submit(w.Event(w.people[0], ledger.KindArchiveLoss, loss(archived)))...)
	w.Want(verify.OutcomeNotFound, w.Submit(w.Event(w.Authority, ledger.KindArchiveLoss, loss(archived+1)))...)
	w.Accepted(w.Submit(w.Event(w.Authority, ledger.KindArchiveLoss, loss(archived)))...)

	w = newWorldAt(t, level.ArchiveLosses-1)
	w.work(1)
	w.mustSettle()
	w.Submit(w.Event(w.Authority, ledger.KindArchiveLoss, loss(1)))
	if got := len(must(w.losses())); got != 0 {
		t.Errorf("got %d losses below their feature level, want none", got)
	}
}

func (w *world) losses() (losses segment.Losses, err error) {
	w.read(func(s *ledger.Snapshot) { losses, err = s.ArchiveLosses(w.Slot) })
	return losses, err
}

func TestLedgerKnowsWhetherItNeedsTheArchive(t *testing.T) {
	w := newWorldAt(t, level.EarlyEviction)
	want := func(when string, want bool) {
		t.Helper()
		w.mustSettle()
		w.read(func(s *ledger.Snapshot) {
			if got := must(s.NeedsArchive()); got != want {
				t.Errorf("%s: got %t, want %t", when, got, want)
			}
		})
	}
	w.audited = math.MaxUint64
	w.Submit(w.event(0, "usage"))
	w.Seal()
	w.pass(day)
	want("archived", false)
	w.pass(3 * day)
	want("without signatures", true)
	w.pass(10 * day)
	want("evicted", true)
	w.keep(ledger.RetainUsage, 20)
	w.pass(30 * day)
	want("expired", false)
}
