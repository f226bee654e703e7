package domains

import (
	"slices"
	"testing"
	"time"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/setuprun"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/access/signinrule"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/control/counter"
)

func TestTheRecordNamesAnOperatorOnlyForTheirRun(t *testing.T) {
	w := newRightsTenant(t, level.SetupOperators, true)
	w.admin(ledger.KindTenantDelegate, ledger.TenantDelegateBody{Delegated: true})
	root := w.identity("root", registry.Human, roles.TenantAdmin)
	other := w.identity("other", registry.Human, roles.TenantAdmin)
	run := [8]byte{7}
	claim := func(signer, operator *ledgertest.Identity) ledger.EventResult {
		return w.Submit(w.Event(signer, setuprun.OperatorKind, &setuprun.OperatorBody{Human: operator.ID, Instance: run}))[0]
	}
	change := func(signer *ledgertest.Identity, instance [8]byte) uint64 {
		e := w.Event(signer, ledger.KindRoleSet, ledger.RoleSetBody{ID: w.ada.ID, Roles: []roles.Role{roles.Auditor}})
		e.Event.Seq.Instance = instance
		return w.Accepted(w.send(e)).Index
	}

	change(w.Authority, run)
	w.Want(verify.OutcomeUnauthorized, claim(w.Node, w.ada))
	w.Want(verify.OutcomeUnauthorized, claim(root, root))
	w.Accepted(claim(w.Node, root))
	w.Want(verify.OutcomeConflict, claim(w.Node, other))
	want := []uint64{change(w.Authority, run)}
	change(w.Authority, [8]byte{8})
	change(other, run)
	w.Advance(2 * time.Hour)
	change(w.Authority, run)

	var got []uint64
	w.WithView(w.Tenant, func(v ledger.View) {
		counter.States(v, v.NextIndex(), func(l *control.Link, s *control.State) {
			if s.Type == control.OperatorState && s.Subject == root.ID {
				got = append(got, l.Index)
			}
		})
	})
	if !slices.Equal(got, want) {
		t.Errorf("got the operator for the events %d, want %d", got, want)
	}
}

func TestAnOlderSetupCannotUndoAnOrder(t *testing.T) {
	w := newRightsTenant(t, level.SetupOperators, true)
	w.admin(ledger.KindTenantDelegate, ledger.TenantDelegateBody{Delegated: true})
	w.admin(meter.Set, meter.QuotaBody{Account: w.team, Meter: meter.MoneyMeter("USD"), Period: meter.Month, Limit: 1e9, Mode: meter.Block})
	root := w.identity("root", registry.Human, roles.TenantAdmin)
	order := func(signer *ledgertest.Identity, groups, want string, addenda ...nhi.Digest) {
		t.Helper()
		rules := new(access.RulesBody)
		for _, group := range groups {
			rules.Rules = append(rules.Rules, signinrule.New(string(group), w.team, nil, false))
		}
		e := w.Event(signer, access.Rules, rules)
		e.Event.Addenda = addenda
		w.Accepted(w.send(e))
		var got string
		w.WithView(w.Tenant, func(v ledger.View) {
			for _, rule := range signin.Rules(v).Rules {
				got += rule.Group
			}
		})
		if got != want {
			t.Errorf("after %s: got the order %s, want %s", groups, got, want)
		}
	}
	setRunning := func(running bool) {
		w.admin(setuprun.Kind, &setuprun.Body{Seen: 1 << 30, Record: someDigest, Running: running})
	}

	setRunning(true)
	order(w.Authority, "ab", "ab")
	order(w.Authority, "bac", "bac")
	order(root, "abc", "abc")
	order(w.Authority, "bacd", "abcd")
	order(w.Authority, "bacd", "bacd") // the plan lists this change of the order alone
	order(w.Authority, "abd", "abd")

	order(root, "dba", "dba")
	order(w.Authority, "ab", "ab", nhi.AddendumDigest(signin.MergedOrder()))

	order(root, "ba", "ba")
	setRunning(false)
	order(w.Authority, "abc", "abc") // as `creto apply`, whose plan shows the order
}
