package ledger_test

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

func TestOlderReadTokensEndWithTheirMaker(t *testing.T) {
	f := ledgertest.NewWith(t, ledgertest.Options{Level: level.AccessList - 1})
	f.Accepted(f.Submit(f.Event(f.Authority, ledger.KindTenantDelegate, &ledger.TenantDelegateBody{Delegated: true}))...)
	var admins []*ledgertest.Identity
	for i, name := range []string{"left early", "leaves", "stays"} {
		admin := f.Register(name, registry.Human)
		admins = append(admins, admin)
		token := &ledger.ReadTokenBody{Token: nhi.Digest{byte(i + 1)}, Roles: []roles.Role{roles.Auditor}, Expires: f.Now + int64(time.Hour)}
		f.Accepted(f.Submit(f.Event(f.Authority, ledger.KindRoleSet, &ledger.RoleSetBody{ID: admin.ID, Roles: []roles.Role{roles.TenantAdmin}}))...)
		f.Accepted(f.Submit(f.Event(admin, ledger.KindReadTokenAdd, token))...)
	}
	revoke := func(who *ledgertest.Identity) uint64 {
		return f.Accepted(f.Submit(f.Event(f.Authority, registry.KindRevoke, &registry.StatusBody{ID: who.ID, Reason: "left"}))...).Index
	}
	revoke(admins[0]) // the results of level 8 must not change
	order := f.Sign(f.SystemEvent(f.Admin, ledger.KindFinalize, &ledger.FinalizeBody{Level: level.AccessList}))
	f.Apply(&ledger.Command{Type: ledger.CommandActivate, Active: level.AccessList, Order: order})
	index := revoke(admins[1])

	if leaf := f.Stored(index + 1).Leaf; leaf.Kind != ledger.KindReadTokenRevoked || leaf.Agent != admins[1].ID || leaf.Cause.Index != index {
		t.Errorf("got the leaf %+v after the revocation, want that of the token", leaf)
	}
	f.WithView(f.Tenant, func(v ledger.View) {
		for i, want := range []bool{true, false, true} {
			if _, got := ledger.LookupReadToken(v, nhi.Digest{byte(i + 1)}); got != want {
				t.Errorf("token %d: got stored %t, want %t", i+1, got, want)
			}
		}
	})
}
