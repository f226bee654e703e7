package signin

import (
	"slices"
	"testing"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

var fay = ledgertest.ID("fay")

func grant(group string, list ...roles.Role) *kind.GroupRolesBody {
	return &kind.GroupRolesBody{Groups: []kind.GroupRole{{Group: group, Roles: list}}}
}

// signInFay signs in a person whose groups have no sign-in rule.
func (w *world) signInFay(groups ...string) ledger.EventResult {
	return w.byNode(&kind.PersonBody{Human: fay, Subject: nhi.Digest{2}, Groups: groups})
}

func (w *world) wantRoles(human nhi.ID, want ...roles.Role) {
	w.T.Helper()
	w.WithView(w.Tenant, func(v ledger.View) {
		who, err := registry.ResolveIdentity(ledger.RegistryView(v), human, v.NextIndex())
		if err != nil {
			w.T.Fatal(err)
		}
		if got := RolesOf(v, who); got != roles.SetOf(want...) {
			w.T.Errorf("got the roles %s, want %s", got, roles.SetOf(want...))
		}
	})
}

func TestGroupsGrantReadingRoles(t *testing.T) {
	w := newWorldAt(t, level.ReadingRoles)
	w.Want(verify.OutcomeUnauthorized, w.signInFay("fin"))
	w.administer(kind.GroupRoles, grant("fin", roles.Finance))
	w.Want(verify.OutcomeUnauthorized, w.signInFay("sales"))
	w.Accepted(w.signInFay("fin"))
	w.wantRoles(fay, roles.Finance)

	// A team's member keeps the role of their rule, and new rules keep the roles of groups.
	w.Accepted(w.person("engineering", "engineering", "fin"))
	w.administer(kind.Rules, rules(60))
	w.wantRoles(ada, roles.Member, roles.Finance)

	// A new mapping needs no sign-in.
	w.administer(kind.GroupRoles, grant("fin", roles.Auditor))
	w.wantRoles(fay, roles.Auditor)

	w.Accepted(w.signInFay("sales"))
	w.wantRoles(fay)

	w.Accepted(w.byNode(&kind.EndLoginBody{Human: ada, Login: nhi.Digest{1}, Refused: true}))
	w.wantRoles(ada, roles.Member)
}

func TestNodeCannotGiveRolesToGroups(t *testing.T) {
	w := newWorldAt(t, level.ReadingRoles)
	w.Want(verify.OutcomeUnauthorized, w.byNode(grant("fin", roles.Auditor)))
}

func TestGroupsGrantNoOtherRole(t *testing.T) {
	for _, role := range roles.All() {
		want := slices.Contains([]roles.Role{roles.Auditor, roles.Finance, roles.Investigator}, role)
		token := &kind.RoleTokenBody{Human: fay, Token: nhi.Digest{1}, Roles: []roles.Role{role}}
		for _, b := range []kind.Body{grant("g", role), token} {
			if err := b.Check(); (err == nil) != want {
				t.Errorf("%s with the role %s: got %v, want valid %t", b.Kind(), role, err, want)
			}
		}
	}
}

func TestRoleToken(t *testing.T) {
	w := newWorldAt(t, level.ReadingRoles)
	w.administer(kind.GroupRoles, grant("fin", roles.Finance))
	w.Accepted(w.signInFay("fin"))
	token := func(id byte, role roles.Role) *kind.RoleTokenBody {
		return &kind.RoleTokenBody{Human: fay, Token: nhi.Digest{id}, Roles: []roles.Role{role}}
	}
	w.Want(verify.OutcomeUnauthorized, w.byNode(token(1, roles.Auditor)))
	w.Want(verify.OutcomeUnauthorized, w.Submit(w.Event(w.Authority, kind.RoleToken, token(1, roles.Finance)))...)
	w.Accepted(w.byNode(token(1, roles.Finance)))
	w.WithView(w.Tenant, func(v ledger.View) {
		got, err := registry.ResolveToken(ledger.RegistryView(v), nhi.Digest{1}, v.NextIndex())
		if err != nil || got.Agent != fay || authn.RoleTokenRoles(got) != roles.SetOf(roles.Finance) {
			t.Fatalf("got %+v and %v, want Fay's token with the finance role", got, err)
		}
		if want := []string{"inference.reconcile", "role.finance"}; !slices.Equal(got.Actions, want) {
			t.Errorf("got the actions %q, want %q", got.Actions, want)
		}
	})

	// The billing role includes finance.
	w.Accepted(w.signInFay())
	w.Want(verify.OutcomeUnauthorized, w.byNode(token(2, roles.Finance)))
	w.administer(ledger.KindRoleSet, &ledger.RoleSetBody{ID: fay, Roles: []roles.Role{roles.Billing}})
	w.Accepted(w.byNode(token(2, roles.Finance)))
}

func TestLevel5HasNoReadingRoles(t *testing.T) {
	w := newWorldAt(t, level.V5)
	token := &kind.RoleTokenBody{Human: ada, Token: nhi.Digest{1}, Roles: []roles.Role{roles.Auditor}}
	for _, r := range []ledger.EventResult{w.Submit(w.Event(w.Authority, kind.GroupRoles, grant("g", roles.Auditor)))[0], w.byNode(token)} {
		if r.State != ledger.Invalid {
			t.Errorf("got %s, want an unknown kind", r.State)
		}
	}
	for _, role := range []roles.Role{roles.Finance, roles.Investigator} {
		list := []roles.Role{role}
		for name, body := range map[string]any{
			ledger.KindRoleSet:      &ledger.RoleSetBody{ID: ada, Roles: list},
			ledger.KindReadTokenAdd: &ledger.ReadTokenBody{Token: nhi.Digest{1}, Roles: list},
		} {
			if r := w.Submit(w.Event(w.Authority, name, body))[0]; r.State != ledger.Invalid && r.Outcome != verify.OutcomeInvalid {
				t.Errorf("%s with the role %s: got %s and %s, want invalid", name, role, r.State, r.Outcome)
			}
		}
	}
}
