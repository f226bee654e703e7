package workload

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// A deputy has the same limits for bindings as for the tokens that it creates and revokes.

func signerRank(v ledger.View, ev *ledger.Event) registry.Rank {
	if !ledger.ByTenantAdmin(v, ev) && !ledger.ByRegistrar(v, ev) {
		return registry.RankOrdinary
	}
	return rankOf(v, ev.Signer.ID)
}

func rankOf(v ledger.View, id nhi.ID) registry.Rank {
	env := ledger.RegistryEnv(v, 0)
	who, err := registry.ResolveIdentity(env.View, id, env.Index)
	if err != nil {
		return registry.RankOrdinary
	}
	return env.Ranks.Of(who)
}

// exceedsSigner reports whether the binding's signer could not have created its token under a chain.
// Each exchange checks this again, because the agent's roles and delegation can change.
func (b *Binding) exceedsSigner(v ledger.View, chain *registry.Chain) bool {
	limit := registry.RankPrivileged
	switch b.Rank {
	case registry.RankAuthority:
		return false
	case registry.RankTenantAdmin:
		limit = registry.RankProtected
	}
	administrative := func(s registry.Scope) bool { return slices.ContainsFunc(s.Actions, registry.Administrative) }
	return rankOf(v, b.Body.Agent) >= limit || slices.ContainsFunc(b.Body.Actions, registry.Administrative) ||
		slices.ContainsFunc(chain.Links[len(chain.Links)-1].Scopes, administrative)
}
