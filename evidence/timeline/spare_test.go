package timeline

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/evidence/timeline/kinds"
	"github.com/creto-systems/creto/gateway/retryid"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	budget "github.com/creto-systems/creto/meter"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestSpares(t *testing.T) {
	const ok = verify.OutcomeAccepted
	l := newLog(t)
	spare := func(outcome verify.OutcomeCode) uint64 {
		b := call("large")
		b.Spare = 1
		index := l.add(bot, meter.CallReserve, outcome, b, nil)
		l.leaves[index].Assurance, l.leaves[index].Token = verify.AssuranceGateway, nhi.Digest{1}
		l.views[index].Leaf, _ = l.leaves[index].AppendTo(nil)
		return index
	}
	now := func() int64 { return int64(len(l.views))*1e9 + 5e8 }
	used, broken, byHand, unused, idle, running := spare(ok), spare(ok), spare(ok), spare(ok), spare(ok), spare(ok)
	refused := spare(verify.OutcomeLimit)
	l.allow("tool.Bash", `{"command":"ls"}`)
	l.add(bot, meter.CallSettle, ok, meter.CallSettleBody{Call: used, Sent: now()}, nil)
	l.add(bot, meter.CallSettle, ok, meter.CallSettleBody{Call: broken, Unresolved: true, Sent: now()}, nil)
	l.add(bot, meter.CallSettle, ok, meter.CallSettleBody{Call: byHand, Unresolved: true, Sent: 1e18}, nil) // a clock that is ahead
	l.settle(meter.CallResolved, byHand, 1)
	returned := l.add(bot, meter.CallSettle, ok, meter.CallSettleBody{Call: unused, Unused: true}, nil)
	l.open = []*cretov1.OpenCall{{Id: broken, Spare: true, Unresolved: true}, {Id: idle, Spare: true}, {Id: running, Spare: true, RequestId: "req_1"}}

	want := []string{"6 7000 Called large: running", "8 9000 tool", "1 9500 Called large: not billed", "2 10500 Called large: unresolved", "3 12000 Called large: resolved"}
	for _, q := range []Query{{}, {Before: 9}} { // the second page has no settlement
		var got []string
		for _, r := range readPage(t, l, q).Rows {
			text := r.Text.String() + ": " + r.Status
			if r.Category != ModelCall {
				text = "tool"
			}
			got = append(got, fmt.Sprint(r.Index, " ", r.Time.UnixMilli(), " ", text))
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("rows before %d (-want +got):\n%s", q.Before, diff)
		}
	}
	if rows := readPage(t, l, Query{Before: running, Limit: 1}).Rows; len(rows) != 1 || rows[0].Index != byHand {
		t.Errorf("got %v before two pages of spares, want call %d", lines(rows), byHand)
	}

	rows, err := (&Reader{Conn: l}).Describe(t.Context(), l.views[unused], l.views[refused], l.views[returned])
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range []string{"Made a spare reservation for large", "Tried to make a spare reservation for large", "Returned the unused spare reservation 4"} {
		if got := rows[i].Text.String(); got != want {
			t.Errorf("got the event %q, want %q", got, want)
		}
	}

	hidden := l.leaves[refused]
	hidden.Outcome.Detail = ledger.DetailDigest((&meter.Refusal{Hint: budget.HintRoom}).Encode())
	if !kinds.RefusedSpare(hidden, nil) {
		t.Error("without its body, a spare that lacked room counts as a refusal")
	}
}

func TestRetriedReservationHasOneRow(t *testing.T) {
	l := newLog(t)
	reserve := func(id [16]byte, outcome verify.OutcomeCode) [16]byte {
		index := l.add(bot, meter.CallReserve, outcome, call("large"), nil)
		leaf := l.leaves[index]
		leaf.ID = id
		leaf.Assurance = verify.AssuranceGateway
		leaf.Token = nhi.Digest{1}
		l.views[index].Leaf, _ = leaf.AppendTo(nil)
		return retryid.Next(id)
	}
	const refused = verify.OutcomeQuotaExhausted
	reserve(reserve([16]byte{2}, refused), refused)
	reserve(reserve([16]byte{3}, refused), verify.OutcomeAccepted)
	reserve([16]byte{4}, refused)
	var got Totals
	got.Add(readPage(t, l, Query{}).Rows)
	if got.Refused != 2 || got.ModelCalls != 1 {
		t.Errorf("got %d refused and %d other calls, want 2 and 1", got.Refused, got.ModelCalls)
	}
}
