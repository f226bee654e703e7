package signin

import (
	"slices"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

func acceptedKey(human, agent nhi.ID) []byte { return slices.Concat([]byte("a"), human[:], agent[:]) }

// DelegationOf classifies the root link of a chain.
func DelegationOf(v ledger.View, root *registry.Link) authn.Delegation {
	switch {
	case root.Origin.SignIn():
		return authn.BySignIn
	case root.Origin == nil || root.Origin.By == root.Issuer:
		return authn.Direct
	}
	if _, ok := v.Get(TableSignIn, acceptedKey(root.Issuer, root.Subject)); ok {
		return authn.Accepted
	}
	return authn.Assigned
}

func acceptAgent(v ledger.View, b *kind.AcceptAgentBody) ledger.Decision {
	if !people.Active(v, b.Human) {
		return refuse(verify.OutcomeUnauthorized, inactive)
	}
	write := ledger.Write{Table: TableSignIn, Key: acceptedKey(b.Human, b.Agent), Delete: b.Withdraw}
	return ledger.Decision{Writes: []ledger.Write{write}}
}
