package meter

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

func TestAccountsWithoutQuotaOfTheirOwn(t *testing.T) {
	below := nhi.ID{0xd}
	limit := func(w *world, account nhi.ID, n uint64, each *uint64) {
		w.t.Helper()
		w.quota(kind.QuotaBody{Account: account, Meter: "tok", Period: kind.Day, Limit: n, Mode: kind.Block, Each: each})
	}
	t.Run("share", func(t *testing.T) {
		w := newWorld(t)
		limit(w, acctOrg, 100, nil)
		w.ok(w.use(acctTeam, 60))
		w.want(w.use(acctOther, 60), verify.OutcomeQuotaExhausted)
	})
	t.Run("have the same each", func(t *testing.T) {
		w := newWorld(t)
		w.account(below, acctTeam, "run")
		each := uint64(40)
		limit(w, acctOrg, 100, &each)
		w.ok(w.use(below, 30)) // for the team, whoever is below it
		d := w.want(w.use(acctTeam, 11), verify.OutcomeQuotaExhausted)
		if r := must[*kind.Refusal](t)(kind.DecodeRefusal(d.Detail)); r.Account != acctTeam || r.Limit != 40 || r.Remaining != 10 {
			t.Errorf("got refusal %+v, want by the team with 10 left", r)
		}
		w.ok(w.use(acctOther, 40))
		limit(w, acctOther, 50, nil) // its own is what counts from here on
		w.ok(w.use(acctOther, 10))
		w.wantCounter(acctOther, 50, 0, 0)
		w.ok(w.use(acctOrg, 15)) // the account itself is not below itself
		w.want(w.use(acctTeam, 6), verify.OutcomeQuotaExhausted)

		g := w.grant(acctTeam, 5)
		w.ok(w.settle(g.Lease, 7, 0, 1)) // a little more than granted, and the limit is found again
		w.ok(w.close(kind.Close, g.Lease, 7))
		w.wantCounter(acctTeam, 35, 0, 0)
	})
	t.Run("get nothing", func(t *testing.T) {
		w := newWorld(t)
		none := uint64(0)
		limit(w, acctOrg, 100, &none)
		w.want(w.use(acctTeam, 1), verify.OutcomeQuotaExhausted)
		limit(w, acctTeam, 10, nil)
		w.ok(w.use(acctTeam, 1))
	})
}

// A grant says what its holder may do while the ledger cannot be reached: the least that any of its quotas allows.
func TestGrantSaysWhatMayBeSpentBeyondIt(t *testing.T) {
	w := newWorld(t)
	quota := func(account nhi.ID, beyond uint64) {
		w.quota(kind.QuotaBody{Account: account, Meter: "tok", Period: kind.Day, Limit: 100, Mode: kind.Block, Beyond: beyond})
	}
	quota(acctTeam, 30)
	quota(acctOrg, 20)
	if g := w.grant(acctTeam, 1); g.Beyond != 20 {
		t.Errorf("got %d beyond, want 20", g.Beyond)
	}
	quota(tenantID, 0) // says nothing: closed
	if g := w.grant(acctTeam, 1); g.Beyond != 0 {
		t.Errorf("got %d beyond, want none", g.Beyond)
	}
}

func TestRaiseOfADefault(t *testing.T) {
	raise := func(w *world, account nhi.ID) ledger.Decision {
		return w.submit(kind.Raise, kind.RaiseBody{Account: account, Meter: "tok", Period: kind.Day, By: 15, Until: w.now + int64(time.Hour), Reason: "launch"})
	}
	setDefault := func(w *world, each uint64) {
		w.quota(kind.QuotaBody{Account: acctOrg, Meter: "tok", Period: kind.Day, Limit: 1000, Mode: kind.Block, Each: &each})
	}
	for name, c := range map[string]struct {
		then  func(w *world)
		limit uint64
	}{
		"in force":      {func(*world) {}, 25},
		"twice":         {func(w *world) { w.ok(raise(w, acctTeam)) }, 40},
		"ended":         {func(w *world) { w.now += int64(time.Hour) }, 10},
		"lower default": {func(w *world) { setDefault(w, 4) }, 19},
		"own quota, removed again": {func(w *world) {
			w.quota(kind.QuotaBody{Account: acctTeam, Meter: "tok", Period: kind.Day, Limit: 3, Mode: kind.Block})
			w.quota(kind.QuotaBody{Account: acctTeam, Meter: "tok", Period: kind.Day, Mode: kind.Remove})
		}, 10},
		"moved away and back": {func(w *world) {
			w.ok(w.submit(kind.MoveAccount, kind.MoveAccountBody{Account: acctTeam, Parent: acctOther}))
			w.ok(w.submit(kind.MoveAccount, kind.MoveAccountBody{Account: acctTeam, Parent: acctOrg}))
		}, 10},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.v.active = level.ModelBudgets
			setDefault(w, 10)
			w.ok(raise(w, acctTeam))
			w.want(w.use(acctOther, 11), verify.OutcomeQuotaExhausted)
			c.then(w)
			w.want(w.use(acctTeam, c.limit+1), verify.OutcomeQuotaExhausted)
			w.ok(w.use(acctTeam, c.limit))
		})
	}
	t.Run("is a change of a quota", func(t *testing.T) {
		w := newWorld(t)
		w.v.active = level.ModelBudgets
		setDefault(w, 10)
		write, _, refused := w.m.Raise(w.v, ledger.Stamp{Time: w.now}, acctTeam, "tok", kind.Day, Raise{By: 15, Until: w.now + 1})
		got := QuotaChanges(w.v, []ledger.Write{write})
		if refused != nil || !WritesQuota(write) || len(got) != 1 || got[0].Account != acctTeam || got[0].Meter != "tok" ||
			got[0].Before.limitAt(w.now) != 10 || got[0].After.limitAt(w.now) != 25 {
			t.Errorf("got %v and %+v, want a change from 10 to 25", refused, got)
		}
	})
	t.Run("released level", func(t *testing.T) {
		w := newWorld(t)
		w.v.active = level.V8
		setDefault(w, 10)
		w.want(raise(w, acctTeam), verify.OutcomeNotFound)
	})
}
