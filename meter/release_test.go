package meter

import (
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

func (w *world) release(lease uint64, opts ...opt) ledger.Decision {
	body, _ := kind.ReleaseBody{Lease: lease}.Encode()
	return w.do(event(kind.Release, nhi.ID{}, body, opts...))
}

func TestReleaseFreesUnitsAndCountsALateSettlementOnce(t *testing.T) {
	w := newWorld(t)
	w.quota(kind.QuotaBody{Account: acctTeam, Meter: "tok", Period: kind.Day, Limit: 100, Mode: kind.Block})
	g := w.grant(acctTeam, 90)
	w.ok(w.settle(g.Lease, 10, 0, 1))
	w.want(w.release(g.Lease), verify.OutcomeUnauthorized)
	w.want(w.release(g.Lease+100, byAuthority), verify.OutcomeNotFound)
	w.wantCounter(acctTeam, 10, 80, 0)

	other := w.grant(acctTeam, 5)
	for range 2 {
		w.ok(w.release(g.Lease, byAuthority))
		w.wantCounter(acctTeam, 10, 5, 0)
	}
	w.advance(g.Expires)
	w.ok(w.settle(g.Lease, 20, 1, 2))
	w.wantCounter(acctTeam, 30, 5, 0)
	w.ok(w.close(kind.Close, g.Lease, 35))
	w.want(w.close(kind.Close, g.Lease, 35), verify.OutcomeClosed)
	w.ok(w.release(g.Lease, byAuthority))
	w.want(w.close(kind.Close, g.Lease, 35), verify.OutcomeClosed)
	w.wantCounter(acctTeam, 35, 5, 0)

	// Others have used the released units, so the late settlement exceeds the limit.
	w.ok(w.release(other.Lease, byAuthority))
	w.ok(w.use(acctTeam, 63))
	w.ok(w.close(kind.Close, other.Lease, 5))
	counters, err := New().QueryQuota(w.v, acctTeam, "tok", nhi.LinkID{}, w.now)
	if err != nil || counters[0].Charged != 100 || counters[0].Spent() != 103 || counters[0].Open != 0 {
		t.Errorf("got %+v and %v, want 103 spent, 100 of them within the limit", counters, err)
	}
}

func TestHeldLeases(t *testing.T) {
	w := newWorld(t)
	w.quota(kind.QuotaBody{Account: acctTeam, Meter: "tok", Period: kind.Day, Limit: 100, Mode: kind.Block})
	first, closed, released, last := w.grant(acctTeam, 10), w.grant(acctTeam, 10), w.grant(acctTeam, 10), w.grant(acctTeam, 10)
	w.ok(w.settle(first.Lease, 3, 0, 1))
	w.ok(w.close(kind.Close, closed.Lease, 1))
	w.ok(w.release(released.Lease, byAuthority))
	w.advance(last.Expires)

	page, next := HeldLeases(w.v, 0, 1)
	if len(page) != 1 || page[0].ID != first.Lease || page[0].Held() != 7 {
		t.Fatalf("got the first page %+v, want lease %d with 7 held", page, first.Lease)
	}
	if page, next = HeldLeases(w.v, next, 1); len(page) != 1 || page[0].ID != last.Lease || next != 0 {
		t.Errorf("got the second page %+v and next %d, want lease %d and the end", page, next, last.Lease)
	}
}
