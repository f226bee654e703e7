package invariants

import (
	"crypto/sha256"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	features "github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/test/lane"
)

// makeCalls ends model calls in every possible way, and leaves two open.
func (w *world) makeCalls() {
	do := func(name string, body any) { w.Accepted(w.submit(w.Event(w.Authority, name, body))) }
	gateway, clerk := w.Register("gateway", registry.Service), w.Register("clerk", registry.Human)
	do(ledger.KindRoleSet, &ledger.RoleSetBody{ID: gateway.ID, Roles: []roles.Role{roles.Inference}})
	do(ledger.KindRoleSet, &ledger.RoleSetBody{ID: clerk.ID, Roles: []roles.Role{roles.Billing}})
	book := kind.BookBody{SHA256: sha256.Sum256([]byte("{}")), ID: "models", Currency: "USD"}
	do(kind.BookPropose, book)
	do(kind.BookStore, kind.BookTextBody{SHA256: book.SHA256, Parts: 1, Text: []byte("{}")})
	w.Accepted(w.submit(w.Event(clerk, kind.BookActivate, book)))
	do(kind.Set, kind.QuotaBody{Account: w.account, Meter: "cost_usd", Period: kind.Hour, Limit: 1000, Mode: kind.Block})
	do(kind.Set, kind.QuotaBody{Account: w.account, Meter: "searches", Period: kind.Total, Limit: 1, Mode: kind.Block})
	token := nhi.Digest{1}
	do(registry.KindTokenCreate, &registry.TokenCreateBody{
		Token: token, Agent: w.agent.ID, Link: w.link.ID, Account: w.account, Actions: []string{"inference.*"},
		Expires: w.Stored(0).Leaf.Time + int64(24*time.Hour),
	})
	relay := func(name string, body any) ledger.EventResult {
		s := w.Under(w.link, gateway, name, w.account, body)
		s.Event.Agent, s.Event.Gateway = w.agent.ID, &nhi.Gateway{Token: token, Intent: sha256.Sum256(s.Event.ID[:])}
		return w.Submit(s)[0]
	}
	reserve := func() uint64 {
		return w.Accepted(relay(kind.CallReserve, kind.CallReserveBody{
			Deployment: "main", Model: "m", DataClass: kind.DataRestricted, Book: book.SHA256, Currency: "USD",
			MaxCost: 100, Bounds: map[string]uint64{"tok": 50}, Estimated: true, Timeout: int64(time.Minute),
		})).Index
	}
	use := func(call, tokens, cost uint64) kind.CallSettleBody {
		return kind.CallSettleBody{Call: call, Quantities: map[string]uint64{"tok": tokens, "searches": 2}, Cost: cost}
	}
	w.Accepted(relay(kind.CallSettle, use(reserve(), 20, 30)))
	w.Accepted(relay(kind.CallSettle, use(reserve(), 70, 150)))
	w.Accepted(relay(kind.CallSettle, kind.CallSettleBody{Call: reserve()}))
	late, resolved := reserve(), reserve()
	for _, call := range []uint64{resolved, reserve()} {
		w.Accepted(relay(kind.CallSettle, kind.CallSettleBody{Call: call, Unresolved: true}))
	}
	reserve()
	w.Advance(2 * time.Hour)
	do(kind.CallResolve, use(resolved, 5, 7))
	do(registry.KindTokenRevoke, &registry.TokenRevokeBody{Token: token})
	w.Want(verify.OutcomeAcceptedFlagged, relay(kind.CallSettle, use(late, 1, 1)))
	w.Seal()
}

func TestModelCallsHoldRoom(t *testing.T) {
	lane.Volume(t)
	w := newWorldAt(t, features.Inference, nil)
	w.makeCalls()
	if _, err := w.check(); err != nil {
		t.Error(err)
	}

	w = newWorldAt(t, features.Inference, func(_ ledger.View, ev *ledger.Event, d *ledger.Decision) {
		if ev.Kind == kind.CallResolve {
			d.Writes = nil
		}
	})
	w.makeCalls()
	if _, err := w.check(); err == nil {
		t.Error("a hold that was not released went unnoticed")
	}
}
