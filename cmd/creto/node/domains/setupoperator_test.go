package domains

import (
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/internal/oversight/control"
	"github.com/creto-systems/creto/internal/oversight/control/counter"
	"github.com/creto-systems/creto/internal/setuprun"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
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
