package meter_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

func (h *house) reversal(index uint64) ledgertest.Signed {
	s := h.Event(h.Authority, kind.Reverse, kind.ReverseBody{Index: index, Reason: "wrong"})
	s.Event.Account = h.team
	return s
}

// happened has the authority report usage of the team, which no quota refuses.
func (h *house) happened(qs ...verify.Quantity) uint64 {
	h.T.Helper()
	s := h.Event(h.Authority, kind.Usage, kind.UsageBody{Quantities: qs, Happened: true})
	s.Event.Account = h.team
	return h.Accepted(h.Submit(s)...).Index
}

// wantLeft holds what remains of each quota above an account, and of each budget of the lower chain.
func (h *house) wantLeft(account nhi.ID, want ...uint64) {
	h.T.Helper()
	var got []uint64
	h.WithView(h.Tenant, func(v ledger.View) {
		cs, err := h.m.QueryQuota(v, account, "tok", h.below.ID, h.Now)
		if err != nil {
			h.T.Fatal(err)
		}
		for _, c := range cs {
			got = append(got, c.Remaining)
		}
	})
	if !slices.Equal(got, want) {
		h.T.Errorf("remaining: got %v, want %v", got, want)
	}
}

func (h *house) wantUsed(account nhi.ID, sum, count uint64) {
	h.T.Helper()
	if s, c := h.query(meter.UsageQuery{Account: account}); s != sum || c != count {
		h.T.Errorf("usage: got %d in %d reports, want %d in %d", s, c, sum, count)
	}
}

func (h *house) limitOf100(account nhi.ID, p kind.Period, thresholds ...uint16) {
	h.T.Helper()
	h.admit(kind.Set, kind.QuotaBody{Account: account, Meter: "tok", Period: p, Limit: 100, Mode: kind.Block, Thresholds: thresholds})
}

func TestReversalReturnsUnitsToTheirOwnPeriod(t *testing.T) {
	h := newHouseAt(t, 2)
	h.limitOf100(h.team, kind.Day)
	h.limitOf100(h.org, kind.Total)
	wrong := h.Accepted(h.use(h.below, h.child, h.team, 20)).Index
	h.Advance(24 * time.Hour)
	h.Accepted(h.use(h.below, h.child, h.team, 30))
	h.Accepted(h.Submit(h.reversal(wrong))...)
	h.wantLeft(h.team, 70, 70, 170, 70)
	for _, level := range []nhi.ID{h.team, h.org, h.Tenant} {
		h.wantUsed(level, 30, 1)
	}
}

func TestReversalRefusals(t *testing.T) {
	h := newHouseAt(t, 2)
	wrong := h.Accepted(h.use(h.below, h.child, h.team, 20)).Index
	h.Accepted(h.use(h.below, h.child, h.team, 20))
	under := func(action string, on nhi.ID) ledger.EventResult {
		l := h.Delegate(nil, h.human, h.parent, func(l *registry.Link) {
			l.Scopes = []registry.Scope{{Actions: []string{action}, Resource: registry.AccountResource(on), Caps: map[string]uint64{}}}
		})
		return h.Submit(h.Under(l, h.parent, kind.Reverse, h.team, kind.ReverseBody{Index: wrong, Reason: "wrong"}))[0]
	}
	h.Want(verify.OutcomeUnauthorized, under("*", h.Tenant), under(kind.Reverse, h.org))
	h.Want(verify.OutcomeNotFound, h.Submit(h.reversal(1<<40), h.reversal(1<<63|wrong))...)
	refused, elsewhere := h.use(h.below, h.child, h.team, 51).Index, h.Accepted(h.use(h.top, h.parent, h.org, 1)).Index
	h.Want(verify.OutcomeInvalid, h.Submit(h.reversal(0), h.reversal(refused), h.reversal(elsewhere))...)
	done := h.Accepted(under(kind.Reverse, h.Tenant)).Index
	h.Want(verify.OutcomeClosed, h.Submit(h.reversal(wrong))...)
	h.Want(verify.OutcomeInvalid, h.Submit(h.reversal(done))...)
	h.wantUsed(h.team, 20, 1)
}

// Nodes cut the log into batches as they like: whether the report has reached the store yet makes no difference.
func TestReversalInTheBatchOfItsReport(t *testing.T) {
	h := newHouseAt(t, 2)
	next := h.Accepted(h.use(h.below, h.child, h.team, 20)).Index + 1
	r := h.Submit(h.Under(h.below, h.child, kind.Usage, h.team, tok(5)), h.reversal(next), h.reversal(next))
	h.Accepted(r[:2]...)
	h.Want(verify.OutcomeClosed, r[2])
	h.wantUsed(h.team, 20, 1)
}

// What was really used while a wrong report filled the quota takes room afterwards, and the threshold warns again.
func TestReversalLeavesWhatOthersUsed(t *testing.T) {
	h := newHouseAt(t, 2)
	h.limitOf100(h.team, kind.Total, 80)
	wrong := h.happened(tok(1000).Quantities...)
	h.happened(tok(30).Quantities...)
	h.Accepted(h.Submit(h.reversal(wrong))...)
	h.wantLeft(h.team, 70, 200, 100)
	if got := h.Stored(h.happened(tok(50).Quantities...) + 1).Leaf.Kind; got != kind.ThresholdReached {
		t.Errorf("got a leaf of kind %s, want the threshold", got)
	}
}

// A quota that came later, or that stands above the account only since, never had the units.
func TestReversalFreesNoOtherQuota(t *testing.T) {
	h := newHouseAt(t, 2)
	other := ledgertest.ID("other")
	h.admit(kind.Account, kind.AccountBody{ID: other, Type: "org"})
	h.limitOf100(h.org, kind.Total)
	h.limitOf100(other, kind.Total)
	wrong := h.happened(tok(20).Quantities...)
	h.limitOf100(h.team, kind.Total)
	h.admit(kind.MoveAccount, kind.MoveAccountBody{Account: h.team, Parent: other})
	h.happened(tok(30).Quantities...)
	done, err := kind.DecodeReversed(h.Accepted(h.Submit(h.reversal(wrong))...).Detail)
	if err != nil || done.Counters != 1 || !slices.Equal(done.Kept, []kind.Kept{{Account: h.team, Meter: "tok", Period: kind.Total}}) {
		t.Errorf("got %+v, %v, want one counter changed and the team's kept", done, err)
	}
	h.wantLeft(h.team, 70, 70, 200, 100)
	h.wantLeft(h.org, 100, 200, 100)
	h.wantUsed(h.org, 0, 0)
	h.wantUsed(other, 30, 1)
}

// The units go back to the pool and its credits, not to the lease: closing it returns the rest of the grant, and no more.
func TestReversalOfASettlement(t *testing.T) {
	h := newHouseAt(t, 2)
	h.admit(kind.Set, kind.QuotaBody{Account: h.team, Meter: "tok", Period: kind.Day, Limit: 10, Mode: kind.Block})
	h.admit(kind.Credit, kind.CreditBody{Account: h.team, Meter: "tok", Period: kind.Day, Amount: 50, Reason: "more"})
	do := func(name string, body any) uint64 {
		return h.Accepted(h.Submit(h.Under(h.below, h.child, name, h.team, body))...).Index
	}
	lease := do(kind.Reserve, kind.ReserveBody{Meter: "tok", Want: 40})
	h.Accepted(h.Submit(h.reversal(do(kind.Settle, kind.SettleBody{Lease: lease, Amount: 25, To: 1})))...)
	h.wantLeft(h.team, 45, 185, 85)
	do(kind.Close, kind.CloseBody{Lease: lease, Spent: 28})
	h.wantLeft(h.team, 57, 197, 97)
	h.wantUsed(h.org, 3, 1)
}

func TestReversalBesideAFullCell(t *testing.T) {
	h := newHouseAt(t, 2)
	var last uint64
	for i := range 3 {
		var qs []verify.Quantity
		for j := range 30 {
			qs = append(qs, verify.Quantity{Meter: fmt.Sprintf("m%d.%d", i, j), N: 2})
		}
		last = h.happened(qs...)
	}
	h.Accepted(h.Submit(h.reversal(last))...)
	h.wantUsed(h.org, 120, 60)
}

// What a credit of last week has paid for does not come back to one that was granted since.
func TestReversalRefillsNoLaterCredit(t *testing.T) {
	h := newHouseAt(t, 2)
	h.limitOf100(h.team, kind.Day)
	spendAll := func() uint64 {
		h.admit(kind.Credit, kind.CreditBody{Account: h.team, Meter: "tok", Period: kind.Day, Amount: 50, Expires: h.Now + int64(time.Hour), Reason: "more"})
		return h.happened(tok(150).Quantities...)
	}
	wrong := spendAll()
	h.Advance(7 * 24 * time.Hour)
	spendAll()
	h.Accepted(h.Submit(h.reversal(wrong))...)
	h.wantLeft(h.team, 0, 200, 100)
}

// The sender's time chooses no period.
func TestLateAndEarlyReportsCountWhenTheyArrive(t *testing.T) {
	h := newHouseAt(t, 2)
	h.limitOf100(h.team, kind.Hour)
	for _, off := range []time.Duration{-40 * 24 * time.Hour, 5 * time.Hour} {
		s := h.Under(h.below, h.child, kind.Usage, h.team, tok(10))
		s.Event.ClientTime = h.Now + int64(off)
		h.Accepted(h.Submit(s)...)
	}
	h.wantLeft(h.team, 80, 180, 80)
}
