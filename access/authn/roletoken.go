package authn

import (
	"slices"

	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

// A role token is the short-lived token of a person's login with roles. It belongs to the
// person, has no delegation, and names each role as an action.

func roleAction(r roles.Role) string { return "role." + r.String() }

// RoleTokenActions returns the actions of a role token, ascending.
func RoleTokenActions(set roles.Set) (actions []string) {
	for _, r := range set.Roles() {
		actions = append(actions, roleAction(r))
	}
	if set.Has(roles.Finance) {
		actions = append(actions, kind.CallReconcile)
	}
	slices.Sort(actions)
	return actions
}

// RoleTokenRoles returns the roles that a role token was issued with, and none for any other token.
func RoleTokenRoles(t *registry.Token) (set roles.Set) {
	if !t.Short || !t.Link.IsZero() {
		return 0
	}
	for _, r := range (roles.Reading | roles.Sending).Roles() {
		if slices.Contains(t.Actions, roleAction(r)) {
			set |= roles.SetOf(r)
		}
	}
	return set
}

// LoginRoles returns the roles that a role token can have for a person with some roles. The billing
// role includes all that finance can do.
func LoginRoles(v ledger.View, person nhi.ID, held roles.Set) roles.Set {
	if held.Has(roles.Billing) {
		held |= roles.SetOf(roles.Finance)
	}
	if request.IsProposer(v, person) {
		held |= roles.SetOf(roles.Proposer)
	}
	return held & (roles.Reading | roles.Sending)
}

// currentRoles returns the roles of a role token that its person still has.
func (t *Tokens) currentRoles(v ledger.View, token *registry.Token) (held roles.Set, err error) {
	err = ledger.Guard(func() error {
		if !people.Active(v, token.Agent) || people.RefusedByProvider(v, token.Agent) {
			return nil
		}
		if people.SessionEnded(v, token.Agent, token.Created) {
			return nil
		}
		who, err := registry.ResolveIdentity(ledger.RegistryView(v), token.Agent, v.NextIndex())
		if err != nil {
			return err
		}
		held = RoleTokenRoles(token) & LoginRoles(v, who.ID, t.personRoles(v, who))
		return nil
	})
	return held, err
}
