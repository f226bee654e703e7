package edge_test

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

func (w *world) signed(t *testing.T, kind string, n int) []edge.Submission {
	human := w.Register(kind, registry.Human)
	subs := make([]edge.Submission, n)
	for i := range subs {
		subs[i] = submission(t, w.Sign(w.Event(human, kind, map[uint64]uint64{})))
	}
	return subs
}

func (w *world) wantSequenced(t *testing.T, sub edge.Submission) {
	r, err := w.edge.Submit(t.Context(), w.Tenant, []edge.Submission{sub})
	if err != nil || r[0].State != ledger.Sequenced || !r[0].Outcome.Accepted() {
		t.Errorf("got %+v, %v; want an accepted event", r, err)
	}
}

// During every decision, an event arrives that would outdate it.
func TestSecondDecisionGoesFirst(t *testing.T) {
	w := newWorld(t)
	note := w.signed(t, kindNote, 1)[0]
	newcomers := w.signed(t, kindNewcomer, edge.MaxDecisions)
	var wg sync.WaitGroup
	decisions := 0
	w.verdict = func(ledger.View, *nhi.Event) (ledger.Verdict, error) {
		newcomer := newcomers[decisions]
		decisions++
		proposed := w.proposed.Load()
		wg.Go(func() { w.wantSequenced(t, newcomer) })
		for w.edge.Waiting() == 0 && w.proposed.Load() == proposed {
			runtime.Gosched()
		}
		return ledger.Verdict{Outcome: ledger.VerdictAllow, Digest: nhi.Digest{1}}, nil
	}
	w.start()
	w.wantSequenced(t, note)
	wg.Wait()
	if decisions != 2 {
		t.Errorf("got %d decisions, want 2", decisions)
	}
}

func TestFrequentEpochsFailNoEvent(t *testing.T) {
	const clients, each = 16, 10
	w := newWorld(t)
	notes := w.signed(t, kindNote, clients*each)
	newcomers := w.signed(t, kindNewcomer, clients*each)
	w.start()
	var wg sync.WaitGroup
	for client := range clients {
		wg.Go(func() {
			for i := client * each; i < (client+1)*each; i++ {
				w.wantSequenced(t, newcomers[i])
				w.wantSequenced(t, notes[i])
			}
		})
	}
	wg.Wait()
}

// A second decision that hangs, as on a slow key service, does not stop the tenant.
func TestPauseIsBounded(t *testing.T) {
	w := newWorld(t)
	note := w.signed(t, kindNote, 1)[0]
	newcomers := w.signed(t, kindNewcomer, 2)
	var decisions atomic.Int32
	w.verdict = func(ledger.View, *nhi.Event) (ledger.Verdict, error) {
		if n := decisions.Add(1); n <= 2 {
			w.wantSequenced(t, newcomers[n-1])
		}
		return ledger.Verdict{Outcome: ledger.VerdictAllow, Digest: nhi.Digest{1}}, nil
	}
	w.start()
	w.wantSequenced(t, note)
	if n := decisions.Load(); n != 3 {
		t.Errorf("got %d decisions, want 3: the second is stale after the pause has ended", n)
	}
}

func TestEnvelopesOfACallKeepTheirOrder(t *testing.T) {
	const forged = 7
	w := newWorld(t)
	notes := w.signed(t, kindNote, 64)
	notes[forged].Envelope.Signature[0]++
	w.start()
	results, err := w.edge.Submit(t.Context(), w.Tenant, notes)
	if err != nil || len(results) != len(notes) || results[forged].State != ledger.Invalid {
		t.Fatalf("got %+v, %v; want a result for each event, and one invalid", results, err)
	}
	for i, r := range slices.Delete(results, forged, forged+1) {
		if want := results[0].Index + uint64(i); r.State != ledger.Sequenced || r.Index != want {
			t.Fatalf("event %d: got state %d and index %d, want index %d", i, r.State, r.Index, want)
		}
	}
}
