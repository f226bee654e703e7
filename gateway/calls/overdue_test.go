package calls

import (
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/kind"
)

func TestOverdueAgreesWithDecodedCalls(t *testing.T) {
	w := newWorldAt(t, level.V5)
	b := w.reservation(100)
	b.Timeout = int64(kind.CallLease)
	silent, renewed := w.Accepted(w.relay(w.gateway, kind.CallReserve, b)), w.Accepted(w.relay(w.gateway, kind.CallReserve, b))
	reported := w.Accepted(w.reserve(100))
	w.Accepted(w.reserveSpare(1, 1))
	w.settle(kind.CallSettleBody{Call: reported.Index, Unresolved: true, Reason: "no usage"})
	w.Now += int64(time.Minute)
	w.Accepted(w.report(w.gateway, 0, kind.RunningCall{Call: renewed.Index, Reserved: renewed.Time}))
	w.WithView(w.Tenant, func(v ledger.View) {
		if got := Overdue(v, silent.Time, 10); !slices.Equal(got, []uint64{reported.Index}) {
			t.Errorf("before any deadline: got %v, want only %d", got, reported.Index)
		}
		if got := Overdue(v, silent.Time+b.Timeout, 1); !slices.Equal(got, []uint64{silent.Index}) {
			t.Errorf("with a limit of 1: got %v, want only %d", got, silent.Index)
		}
		EachCall(v, 0, func(id uint64, c *Call) bool {
			for _, now := range []int64{c.Deadline() - 1, c.Deadline()} {
				if got, want := slices.Contains(Overdue(v, now, 10), id), c.Unresolved || now == c.Deadline(); got != want {
					t.Errorf("call %d, %d ns after its deadline: got overdue %t, want %t", id, now-c.Deadline(), got, want)
				}
			}
			return true
		})
	})
}

func TestOverdueDecodesNoCall(t *testing.T) {
	w := newWorldAt(t, level.V5)
	allocations := func(spares int) (n float64) {
		for range spares {
			w.Accepted(w.reserveSpare(1, 1))
		}
		w.WithView(w.Tenant, func(v ledger.View) { n = testing.AllocsPerRun(5, func() { Overdue(v, 0, 10) }) })
		return n
	}
	// Decoding a call allocates more than ten times.
	if few, many := allocations(10), allocations(90); many-few > 3*90 {
		t.Errorf("got %.0f allocations with 10 spares, and %.0f with 100", few, many)
	}
}

func TestAcceptedCallSession(t *testing.T) {
	w := newWorldAt(t, level.V5)
	for _, session := range []string{"", "session"} {
		b := w.reservation(100)
		b.Session, b.Subagent, b.Spare = session, "subagent", 1
		body, err := b.Encode()
		if got := kind.AcceptedCallSession(body); err != nil || got != session {
			t.Errorf("got %q, %v, want %q", got, err, session)
		}
	}
}
