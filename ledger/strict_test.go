package ledger_test

import (
	"errors"
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

func TestStrictAccessNeedsLevel3(t *testing.T) {
	f := ledgertest.NewWith(t, ledgertest.Options{Level: level.V1})
	grant := &ledger.RoleSetBody{ID: f.Register("service", registry.Service).ID, Roles: []roles.Role{roles.Agent}}
	on := &ledger.TenantStrictBody{Strict: true}
	finalize := func(to uint32) {
		order := f.Sign(f.SystemEvent(f.Admin, ledger.KindFinalize, &ledger.FinalizeBody{Level: to}))
		if got := f.Apply(&ledger.Command{Type: ledger.CommandActivate, Active: to, Order: order}).(ledger.ActivateResult).Active; got != to {
			t.Fatalf("got level %d, want %d", got, to)
		}
	}
	finalize(level.V2)
	if r := f.Submit(f.Event(f.Authority, ledger.KindTenantStrict, on))[0]; !errors.Is(r.Err, ledger.ErrUnknownKind) {
		t.Errorf("at level 2: got %v, want an unknown kind", r.Err)
	}
	f.Want(verify.OutcomeInvalid, f.Submit(f.Event(f.Authority, ledger.KindRoleSet, grant))...)
	finalize(level.V3)
	f.Accepted(f.Submit(f.Event(f.Authority, ledger.KindTenantStrict, on))...)
	f.Accepted(f.Submit(f.Event(f.Authority, ledger.KindRoleSet, grant))...)
}

func TestStrictAccessChangesOnlyDefaults(t *testing.T) {
	// Requiring certified time does not imply least privilege.
	f := ledgertest.NewWith(t, ledgertest.Options{Level: level.StrictTenants, Strict: true})
	human, granted := f.Register("human", registry.Human), f.Register("granted", registry.Service)
	f.Accepted(f.Submit(f.Event(f.Authority, ledger.KindRoleSet, &ledger.RoleSetBody{ID: granted.ID, Roles: []roles.Role{roles.Developer}}))...)
	f.Want(verify.OutcomeUnauthorized, f.Submit(f.Event(human, ledger.KindTenantStrict, &ledger.TenantStrictBody{Strict: true}))...)
	for i, strict := range []bool{false, true, false} {
		if i > 0 {
			f.Accepted(f.Submit(f.Event(f.Authority, ledger.KindTenantStrict, &ledger.TenantStrictBody{Strict: strict}))...)
		}
		base, withoutRole := roles.Developer, verify.OutcomeAccepted
		if strict {
			base, withoutRole = roles.Agent, verify.OutcomeInvalid
		}
		f.WithView(f.Tenant, func(v ledger.View) {
			s := f.Read()
			defer s.Close()
			for who, want := range map[*registry.Identity]roles.Set{
				{Type: registry.Agent}:                   roles.SetOf(base),
				{Type: registry.Service}:                 roles.SetOf(base),
				{Type: registry.Human}:                   roles.SetOf(base, roles.Approver),
				{Type: registry.Authority}:               roles.SetOf(roles.TenantAdmin),
				{Type: registry.Service, ID: granted.ID}: roles.SetOf(roles.Developer),
			} {
				if got, err := s.Roles(v.Tenant().Slot, who); err != nil || got != want || ledger.RolesOf(v, who) != want {
					t.Errorf("strict %t, %s: got %s and %s, %v, want %s", strict, who.Type, got, ledger.RolesOf(v, who), err, want)
				}
			}
		})
		addToken := func(n byte, list ...roles.Role) []ledger.EventResult {
			return f.Submit(f.Event(f.Authority, ledger.KindReadTokenAdd, ledger.ReadTokenBody{Token: nhi.Digest{n, byte(i)}, Roles: list}))
		}
		f.Want(withoutRole, addToken(1)...)
		f.Accepted(addToken(2, roles.Auditor)...)
		f.Want(verify.OutcomeInvalid, addToken(3, roles.Agent)...)
	}
}
