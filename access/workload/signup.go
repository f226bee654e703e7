package workload

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/nhi/registry"
)

var refusedSignUp = &Refusal{verify.OutcomeUnauthorized, "only a tenant admin can let a workload sign up customers"}

// GrantsSignUp reports whether a binding that is made now lets its workload sign up customers.
func (b *BindBody) GrantsSignUp(v ledger.View) bool {
	return v.Active() >= level.SignUps && slices.Contains(b.Actions, subaccount.ActionSignUp)
}

// MaySignUp reports whether a token is from a binding that still lets its workload sign up customers.
// The binding is the only source of that right, so static tokens and sub-agents never have it.
func MaySignUp(v ledger.View, token *registry.Token) (granted bool) {
	if !token.HasSubaccounts() || !slices.Contains(token.Actions, subaccount.ActionSignUp) {
		return false
	}
	v.Scan(tableWorkloads, bindingKey(""), nil, false, func(_, value []byte) bool {
		b := rows.Decode[Binding](tableWorkloads, nil, value)
		if b.SignsUp && b.Body.Agent == token.Agent && b.Body.Account == token.Account {
			_, granted = v.Get(tableWorkloads, tokenKey(b.Body.Name, token.Until, token.ID))
		}
		return !granted
	})
	return granted
}
