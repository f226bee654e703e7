package request

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
)

// IsBillingKind reports whether a billing login can confirm events of a kind. Those are the
// administrative kinds whose Right names the billing role. Price books have no Right, so a billing
// login cannot change prices. Apply uses it, so a change of its result requires a new feature level.
func IsBillingKind(k ledger.Kind, active uint32) bool {
	return k.Right.Admin && k.Right.RolesAt(active).Has(roles.Billing)
}

// IsBillingOf reports whether a person has sent the request in the billing role.
func (r *Request) IsBillingOf(person nhi.ID) bool { return r.Body.Billing && r.Body.Sender == person }

// BillingGate returns the ledger.Kind.Gate that limits a billing request to the billing kinds among
// some kinds, whatever other roles its sender has.
func BillingGate(kinds []ledger.Kind) func(ledger.View, *ledger.Event) *ledger.Decision {
	byName := make(map[string]ledger.Kind, len(kinds))
	for _, k := range kinds {
		byName[k.Name] = k
	}
	return func(v ledger.View, ev *ledger.Event) *ledger.Decision {
		if !ev.Confirmed || v.Active() < level.BillingLogins || ev.Kind == KindPart {
			return nil
		}
		if IsBillingKind(byName[ev.Kind], v.Active()) || !inBillingRequest(v, ev) {
			return nil
		}
		detail := canon.MustMarshal(ledger.RoleRefusal{Roles: []roles.Role{roles.TenantAdmin}})
		return &ledger.Decision{Outcome: verify.OutcomeUnauthorized, Detail: detail}
	}
}

// inBillingRequest reports whether a confirmed event follows the acceptance of a billing request.
func inBillingRequest(v ledger.View, ev *ledger.Event) bool {
	if r := Of(v, ev); r != nil {
		return r.Body.Billing
	}
	// A confirmation outlasts a request that a node has closed early.
	index, _ := nhi.ConfirmationIndex(ev.Gateway.Token)
	c, ok := ledger.GetConfirmation(v, ev.Agent, index)
	return ok && c.Requested && !ledger.ByTenantAdmin(v, ev)
}
