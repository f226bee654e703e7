package changepreview

import (
	"context"
	"math"
	"slices"

	"github.com/creto-systems/creto/internal/access/workload"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
)

const (
	identitiesPerPage = 256
	maxAgentLinks     = 256 // an agent's newest, as for a workload's binding
)

// findStops lists the workloads and agents that can act before the events, but not after them.
func (p *preview) findStops(ctx context.Context) error {
	listed := make(map[nhi.ID]bool)
	for _, b := range workload.List(p.View, "", math.MaxInt) {
		if err := ctx.Err(); err != nil {
			return err
		}
		if !p.workloadRuns(p.after, b.Body.Name) && p.workloadRuns(p.View, b.Body.Name) {
			p.Workloads = append(p.Workloads, b.Body.Name)
			listed[b.Body.Agent] = true
		}
	}
	var cursor nhi.ID
	for more := p.revokes; more; {
		if err := ctx.Err(); err != nil {
			return err
		}
		page := registry.ListIdentities(ledger.RegistryView(p.View), cursor, identitiesPerPage, p.View.NextIndex())
		for _, who := range page {
			cursor = who.ID
			if who.Type == registry.Human || who.Status != registry.Active || listed[who.ID] {
				continue
			}
			if !p.agentActs(p.after, who.ID) && p.agentActs(p.View, who.ID) {
				p.Agents = append(p.Agents, who.ID)
			}
		}
		more = len(page) == identitiesPerPage
	}
	return nil
}

// workloadRuns follows the binding's own delegation, whatever others its agent has.
func (p *preview) workloadRuns(v ledger.View, name string) bool {
	b, bound := workload.Get(v, name)
	if !bound {
		return false
	}
	chain, refused := b.Delegation(v, p.Now)
	return refused == nil && usable(v, chain) && !isClosed(v, b.Body.Account)
}

func (p *preview) agentActs(v ledger.View, agent nhi.ID) bool {
	identities := ledger.RegistryView(v)
	return slices.ContainsFunc(registry.NewestLinksTo(identities, agent, maxAgentLinks), func(id nhi.LinkID) bool {
		chain, err := registry.ResolveChain(identities, id, v.NextIndex())
		return err == nil && chain.Live(p.Now) == nil && usable(v, chain)
	})
}

// usable is false if a kill switch stops a chain, or if all the accounts that it names are closed.
func usable(v ledger.View, chain *registry.Chain) bool {
	if _, stopped := oversight.Stopped(v, chain.Members()); stopped {
		return false
	}
	var accounts []nhi.ID
	for _, scope := range chain.Links[len(chain.Links)-1].Scopes {
		if account, ok := oversight.ResourceAccount(scope.Resource); ok {
			accounts = append(accounts, account)
		}
	}
	return len(accounts) == 0 || slices.ContainsFunc(accounts, func(id nhi.ID) bool { return !isClosed(v, id) })
}

// isClosed reports whether an account, or one above it, is closed.
func isClosed(v ledger.View, account nhi.ID) bool {
	path, _ := meter.Path(v, account, nil)
	return slices.ContainsFunc(path, func(id nhi.ID) bool {
		a, _ := meter.LookupAccount(v, id)
		return a.Closed != 0
	})
}
