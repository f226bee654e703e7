package calls

import (
	"testing"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
)

func TestSettlementOfALostCallLeavesItsSuccessorAlone(t *testing.T) {
	w := newWorldAt(t, level.Resilience)
	w.limit(w.account, usd, 1000, kind.Block)
	backup := w.Backup()
	var lost []kind.CallSettleBody
	for range 8 {
		r := w.reserve(100)
		b := used(r.Index, 10, 70)
		b.Reserved = r.Time
		lost = append(lost, b)
	}
	w.Restore(backup)
	next := w.reserve(100)
	if next.Index < lost[0].Call || next.Index > lost[len(lost)-1].Call {
		t.Fatalf("call %d does not reuse an index", next.Index)
	}
	wantRefusal := func(b kind.CallSettleBody, wantLost bool) {
		t.Helper()
		r := w.relay(w.gateway, kind.CallSettle, b)
		if why, err := kind.DecodeRefusal(r.Detail); err != nil || r.Outcome != verify.OutcomeNotFound || (why.Hint == HintLost) != wantLost {
			t.Errorf("call %d: got %s, %+v, %v; want lost: %v", b.Call, r.Outcome, why, err, wantLost)
		}
	}
	for _, i := range []int{7, 0, 1, 2} {
		wantRefusal(lost[i], true)
	}
	w.wantCounter(usd, [3]uint64{0, 100, 0})

	own := used(next.Index, 10, 30)
	own.Reserved = next.Time
	w.Accepted(w.relay(w.gateway, kind.CallSettle, own))
	w.wantCounter(usd, [3]uint64{30, 0, 0})
	wantRefusal(own, false)
}
