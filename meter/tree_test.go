package meter

import (
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

func (w *world) move(account, to nhi.ID, opts ...opt) ledger.Decision {
	w.t.Helper()
	return w.submit(kind.MoveAccount, kind.MoveAccountBody{Account: account, Parent: to}, opts...)
}

// A moved account is held against the quotas above its new place; what it had and holds stays where it was.
func TestMoveChangesLaterGrantsOnly(t *testing.T) {
	w := newWorld(t)
	const second = 0xd
	w.account(nhi.ID{second}, nhi.ID{}, "org")
	for _, org := range []nhi.ID{acctOrg, {second}} {
		w.quota(kind.QuotaBody{Account: org, Meter: "tok", Period: kind.Day, Limit: 100, Mode: kind.Block})
	}
	w.ok(w.use(acctTeam, 30))
	g := w.grant(acctTeam, 50)
	if d := w.ok(w.move(acctTeam, nhi.ID{second})); d.Bump != ledger.BumpEntities || len(d.Writes) != 5 {
		t.Errorf("got epochs %v and %d writes, want entities, and the account, its place twice, the move and the new parent", d.Bump, len(d.Writes))
	}
	w.ok(w.settle(g.Lease, 20, 0, 1))
	w.ok(w.close(kind.Close, g.Lease, 20))
	w.wantCounter(acctOrg, 50, 0, 0)
	w.ok(w.use(acctTeam, 100))
	w.wantCounter(nhi.ID{second}, 100, 0, 0)
	w.want(w.use(acctTeam, 1), verify.OutcomeQuotaExhausted)
}

func TestMoveRefusals(t *testing.T) {
	w := newWorld(t)
	w.want(w.move(tenantID, acctOrg), verify.OutcomeNotFound)
	w.want(w.move(nhi.ID{9}, acctOrg), verify.OutcomeNotFound)
	w.want(w.move(acctOrg, nhi.ID{9}), verify.OutcomeNotFound)
	w.want(w.move(acctOrg, acctTeam), verify.OutcomeConflict) // below itself
	w.want(w.move(acctTeam, acctOrg), verify.OutcomeExists)
	w.want(w.move(acctTeam, acctOther, by(agentA)), verify.OutcomeUnauthorized)

	// A link must cover where the account comes from as well as where it goes: else it leaves its quotas behind.
	link := func(resources ...nhi.ID) opt {
		c := &registry.Chain{Links: []*registry.Link{{}}}
		for _, id := range resources {
			c.Links[0].Scopes = append(c.Links[0].Scopes, registry.Scope{Actions: []string{kind.MoveAccount}, Resource: registry.AccountResource(id)})
		}
		return func(ev *ledger.Event) {
			by(agentA)(ev)
			ev.Chain, ev.Account = c, acctOther
		}
	}
	w.want(w.move(acctTeam, acctOther, link(acctOther, acctTeam)), verify.OutcomeUnauthorized)
	w.ok(w.move(acctTeam, acctOther, link(acctOrg)))
}

// The tree never gets deeper than a path may be long, whatever moves where, and rows of before level 2 say less.
func TestTreeStaysWithinItsDepth(t *testing.T) {
	for _, level := range []uint32{1, 2} {
		w := newWorld(t)
		w.v.active = level
		chain := func(first byte, parent nhi.ID, n int) {
			for i := range n {
				id := nhi.ID{first, byte(i)}
				w.account(id, parent, "run")
				parent = id
			}
		}
		chain(0x50, nhi.ID{}, 10) // depths 1 to 10
		chain(0x60, nhi.ID{}, 5)
		w.v.active = 2
		leafOf := nhi.ID{0x50, 9}
		w.want(w.move(nhi.ID{0x60}, leafOf), map[uint32]verify.OutcomeCode{1: verify.OutcomeLimit, 2: verify.OutcomeAccepted}[level])
		if level == 1 {
			w.ok(w.move(nhi.ID{0x60, 4}, leafOf)) // nothing is below it
			continue
		}
		// Depth 15 is there now: the branch has room for nothing more, below the root too.
		w.want(w.move(nhi.ID{0x50}, acctOrg), verify.OutcomeLimit)
		body := must[[]byte](t)(kind.AccountBody{ID: nhi.ID{0x70}, Parent: nhi.ID{0x60, 4}, Type: "run"}.Encode())
		w.want(w.do(event(kind.Account, nhi.ID{}, body, byAuthority)), verify.OutcomeLimit)
		w.ok(w.use(nhi.ID{0x60, 4}, 1))
		if a, _ := LookupAccount(w.v, nhi.ID{0x60, 4}); a.Depth != 15 {
			t.Errorf("got depth %d, want 15", a.Depth)
		}
	}
}

func TestClosedAccountTakesFactsOnly(t *testing.T) {
	w := newWorld(t)
	w.quota(kind.QuotaBody{Account: acctTeam, Meter: "tok", Period: kind.Day, Limit: 100, Mode: kind.Block})
	g := w.grant(acctTeam, 50)
	shut := func(id nhi.ID, reopen bool) ledger.Decision {
		return w.submit(kind.CloseAccount, kind.CloseAccountBody{Account: id, Reopen: reopen})
	}
	w.want(shut(tenantID, false), verify.OutcomeNotFound)
	w.want(shut(acctOrg, true), verify.OutcomeConflict)
	w.ok(shut(acctOrg, false)) // above the team
	w.want(shut(acctOrg, false), verify.OutcomeClosed)
	if a, _ := LookupAccount(w.v, acctOrg); a.Closed == 0 {
		t.Error("the account does not say who closed it")
	}

	w.want(w.use(acctTeam, 1), verify.OutcomeClosed)
	w.want(w.reserve(acctTeam, kind.ReserveBody{Want: 1}), verify.OutcomeClosed)
	w.want(w.move(acctOther, acctTeam), verify.OutcomeClosed)
	body := must[[]byte](t)(kind.AccountBody{ID: nhi.ID{0x70}, Parent: acctTeam, Type: "run"}.Encode())
	w.want(w.do(event(kind.Account, nhi.ID{}, body, byAuthority)), verify.OutcomeClosed)

	w.ok(w.settle(g.Lease, 10, 0, 1))
	w.ok(w.close(kind.Close, g.Lease, 10))
	qs := []verify.Quantity{{Meter: "tok", N: 5}}
	if _, _, r := w.m.Charge(w.v, ledger.Stamp{Time: w.now}, Usage{Account: acctTeam, Agent: agentA, Quantities: qs, Fact: true}); r != nil {
		t.Errorf("a fact is refused: %s", r.Hint)
	}
	if _, _, r := w.m.Charge(w.v, ledger.Stamp{Time: w.now}, Usage{Account: acctTeam, Agent: agentA, Quantities: qs}); r == nil || r.Outcome != verify.OutcomeClosed {
		t.Errorf("got %+v, want an ask refused", r)
	}
	w.wantCounter(acctTeam, 10, 0, 0)

	// To move an account out is to open it.
	w.account(nhi.ID{0xd}, nhi.ID{}, "org")
	may := func(actions ...string) opt {
		c := &registry.Chain{Links: []*registry.Link{{Scopes: []registry.Scope{{Actions: actions, Resource: registry.AccountResource(tenantID)}}}}}
		return func(ev *ledger.Event) {
			by(agentA)(ev)
			ev.Chain, ev.Account = c, nhi.ID{0xd}
		}
	}
	w.want(w.move(acctTeam, nhi.ID{0xd}, may(kind.MoveAccount)), verify.OutcomeUnauthorized)
	w.ok(w.move(acctTeam, nhi.ID{0xd}, may(kind.MoveAccount, kind.CloseAccount)))
	w.ok(w.use(acctTeam, 1))

	w.ok(shut(acctOrg, true))
	w.ok(w.use(acctOther, 1))
}
