package meter_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/recall"
)

func (a *agent) submit(name string, body any) ledger.EventResult {
	f := a.w.f
	return f.Submit(f.Under(a.link, a.who, name, a.account, body))[0]
}

func (a *agent) reserve() uint64 {
	a.w.t.Helper()
	g, err := kind.DecodeGrant(a.submit(kind.Reserve, kind.ReserveBody{Meter: "tok", Want: 10, TTL: int64(time.Hour)}).Detail)
	if err != nil {
		a.w.t.Fatal(err)
	}
	return g.Lease
}

func (w *world) renumber() ledger.EventResult {
	return w.f.Submit(w.f.Event(w.f.Authority, kind.Renumber, struct{}{}))[0]
}

func TestLostLeaseCannotChargeALaterOne(t *testing.T) {
	t.Run("renumbered at level 8", func(t *testing.T) { testLostLeases(t, level.LeaseIDs) })
	t.Run("by default", func(t *testing.T) { testLostLeases(t, level.RestoreSeries) })
}

// Both restores start from one backup, so all three branches grant leases at the same indexes.
func testLostLeases(t *testing.T, active uint32) {
	w := newWorldAt(t, active)
	w.limit(1000, kind.Block)
	a := w.agent("agent")
	kept := a.reserve()
	if active < level.RestoreSeries {
		w.f.Accepted(w.renumber())
	}
	backup := w.f.Backup()
	var lost []uint64
	for range 2 {
		for range 10 {
			lost = append(lost, a.reserve())
		}
		w.f.Now += int64(time.Second)
		w.f.Restore(backup)
	}
	later := make([]uint64, 10)
	for i := range later {
		later[i] = a.reserve()
	}
	for _, id := range lost {
		r := a.submit(kind.Close, kind.CloseBody{Lease: id, Spent: 7})
		if r.Outcome != verify.OutcomeNotFound || !strings.Contains(string(r.Detail), "a restore has lost") {
			t.Errorf("lost lease %d: got %s (%q), want not_found because of the restore", id, r.Outcome, r.Detail)
		}
	}
	for _, id := range append(later, kept) {
		w.f.Accepted(a.submit(kind.Close, kind.CloseBody{Lease: id, Spent: 1}))
	}
	if c := w.counter(); c.Charged != 11 || c.Open != 0 {
		t.Errorf("got %d charged and %d open, want 11 and 0", c.Charged, c.Open)
	}
}

func TestLeaseIDStaysTheIndexBelowLevel9(t *testing.T) {
	for _, active := range []uint32{level.V7, level.LeaseIDs} {
		w := newWorldAt(t, active)
		a := w.agent("agent")
		w.f.Restore(w.f.Backup())
		w.f.Recover()
		if want, got := w.next(), a.reserve(); got != want {
			t.Errorf("level %d: got lease %d, want %d", active, got, want)
		}
	}
}

func TestRenumberingAgainChangesNothing(t *testing.T) {
	w := newWorldAt(t, level.LeaseIDs)
	a := w.agent("agent")
	w.f.Accepted(w.renumber())
	index, first := w.next(), a.reserve()
	w.f.Now += int64(time.Second)
	w.f.Accepted(w.renumber())
	if want, got := first+w.next()-index, a.reserve(); got != want {
		t.Errorf("got lease %d, want %d", got, want)
	}
}

func TestRecallsAfterARestore(t *testing.T) {
	w := newWorldAt(t, level.LeaseIDs)
	w.limit(1000, kind.Block)
	a := w.agent("agent")
	kept := a.reserve()
	w.f.Accepted(w.renumber())
	backup := w.f.Backup()
	var lost uint64
	for range 10 {
		lost = a.reserve()
	}
	w.f.Restore(backup)
	later := a.reserve()
	w.limit(999, kind.Block)
	a.reserve() // under the new limit
	for oldest, want := range map[uint64][]uint64{kept: {kept, later}, lost: {later}, later: {later}} {
		f := recall.NewHub(w.m).Follow(recall.Holder{Tenant: w.f.Tenant, ID: a.who.ID, From: oldest})
		snap := w.f.Read()
		recalls, _, err := f.Look(snap)
		f.Close()
		if err := errors.Join(err, snap.Close()); err != nil {
			t.Fatal(err)
		}
		var got []uint64
		for _, r := range recalls {
			got = append(got, r.Lease)
		}
		if !slices.Equal(got, want) {
			t.Errorf("from lease %d: got recalls of %d, want %d", oldest, got, want)
		}
	}
}
