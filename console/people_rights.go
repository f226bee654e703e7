package console

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
)

// peopleRights says which forms to offer, so that nobody is asked for a passkey in vain. The ledger
// decides whether a change takes effect.
type peopleRights struct {
	Manage      bool // invite new people, suspend and reinstate
	Admin       bool // also invite anybody, confirm people, and set their roles and groups
	Undelegated bool // a tenant admin whom the authority has not let sign in its place
}

func peopleRightsOf(state *approvalapi.State, held roles.Set) peopleRights {
	admin := held.Has(roles.TenantAdmin) && ledger.DelegatedAdmin(state.View)
	return peopleRights{Manage: admin || held.Has(roles.Registrar), Admin: admin, Undelegated: held.Has(roles.TenantAdmin) && !admin}
}

// roleChoice is a role that a form offers.
type roleChoice struct {
	Role        roles.Role
	Description string
	Held        bool
}

var personRoles = []roleChoice{
	{Role: roles.Member, Description: "Sees and stops their own agents, and decides the requests that ask them."},
	{Role: roles.Approver, Description: "Reads every request, decides those that ask them, and can stop any agent."},
	{Role: roles.Billing, Description: "Reads all spend and budgets, resolves calls, issues and changes invoices, and approves prices."},
	{Role: roles.Developer, Description: "Reads everything except invoices, including what agents sent."},
	{Role: roles.Auditor, Description: "Reads everything and changes nothing."},
	{Role: roles.Finance, Description: "Reads all spend, budgets and invoices, and records reconciliations."},
	{Role: roles.Investigator, Description: "Reads tool calls with their arguments, and changes nothing."},
	{Role: roles.Security, Description: "Reads identities, policies and the log, and can stop all agents."},
	{Role: roles.TenantAdmin, Description: "Manages people, roles, agents, budgets and the policy."},
	{Role: roles.Agent, Description: "With a signing key, charges any account and reads their own events."},
}

// roleChoices returns the roles for people, and any other that is held, so that saving a form does
// not drop it.
func roleChoices(held roles.Set) []roleChoice {
	choices := slices.Clone(personRoles)
	for _, role := range held.Roles() {
		if i := slices.IndexFunc(choices, func(c roleChoice) bool { return c.Role == role }); i >= 0 {
			choices[i].Held = true
		} else {
			choices = append(choices, roleChoice{Role: role, Held: true})
		}
	}
	return choices
}

// RoleChoices returns the roles that the person's form offers.
func (v personView) RoleChoices() []roleChoice { return roleChoices(v.Roles) }

// Active reports whether the person is neither suspended nor revoked.
func (v personView) Active() bool { return v.GetStatus() == registry.Active.String() }

// RolesFixed says why a tenant admin cannot change the person's roles, or is empty.
func (v personView) RolesFixed() string {
	switch {
	case v.GetStatus() == registry.Revoked.String():
		return "This person was revoked permanently."
	case v.Roles.Has(roles.Registrar):
		return "Only the tenant's authority can change a registrar's roles."
	case v.Unconfirmed:
		return "A registrar added this person. Confirm them before you change their roles."
	}
	return ""
}

// StatusFixed says why a manager cannot suspend or reinstate the person, or is empty.
func (v personView) StatusFixed() string {
	switch {
	case v.GetStatus() == registry.Revoked.String():
		return "This person was revoked permanently."
	case v.Self:
		return "You cannot suspend yourself, because you could not undo it. Ask another tenant admin."
	case v.Roles.Has(roles.Registrar):
		return "Only the tenant's authority can suspend or reinstate a registrar."
	case v.Roles.Has(roles.TenantAdmin) || v.Roles.Has(roles.Security):
		return "Only the tenant's authority can suspend or reinstate a person with the tenant-admin or security role. Remove that role first."
	}
	return ""
}
