package workload

import (
	"errors"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// maxLinks is how many of an agent's newest delegations can replace the bound one.
const maxLinks = 256

// Delegation returns the chain under which the binding issues tokens at a time in nanoseconds, or
// why it issues none. That chain is the agent's newest valid one from the bound delegation's issuer.
func (b *Binding) Delegation(v ledger.View, now int64) (*registry.Chain, *Refusal) {
	identities, asOf := ledger.RegistryView(v), v.NextIndex()
	bound, err := registry.Walk(identities, b.Body.Link, asOf)
	if err != nil {
		return nil, refusedDelegation
	}
	owner, last := bound[0].Link.Issuer, bound[len(bound)-1]

	var candidates []nhi.LinkID
	for _, id := range registry.NewestLinksTo(identities, b.Body.Agent, maxLinks) {
		if id == last.ID {
			break
		}
		chain, err := registry.Walk(identities, id, asOf)
		if err != nil {
			continue
		}
		link := chain[len(chain)-1]
		sameIssuer, sameOwner := link.Link.Issuer == last.Link.Issuer, chain[0].Link.Issuer == owner
		switch {
		case sameIssuer && sameOwner:
			candidates = append(candidates, id)
		case !sameOwner && (sameIssuer || len(chain) == 1) && link.Registered > b.Index:
			// Another agent's delegation is no change of owner: it needs no countersignature.
			return nil, refusedOwnerChanged
		}
	}

	var why *Refusal
	for _, id := range append(candidates, last.ID) {
		chain, refused := validChain(v, id, now)
		if refused == nil {
			if b.exceedsSigner(v, chain) {
				return nil, refusedPrivileged
			}
			return chain, nil
		}
		if why == nil {
			why = refused
		}
	}
	return nil, why
}

func validChain(v ledger.View, id nhi.LinkID, now int64) (*registry.Chain, *Refusal) {
	chain, err := registry.ResolveChain(ledger.RegistryView(v), id, v.NextIndex())
	switch {
	case errors.Is(err, registry.CodeUnknownLink):
		return nil, refusedHolder
	case errors.Is(err, registry.CodeSuspended):
		return nil, refusedSuspended
	case errors.Is(err, registry.CodeRevoked):
		return nil, refusedRevoked
	case err != nil || chain.Live(now) != nil:
		return nil, refusedDelegation
	case chain.Links[0].Origin.SignIn() && v.Active() >= level.MCPAuthority:
		return nil, refusedSignIn // its tokens stand for the person, also at MCP servers
	}
	return chain, nil
}
