package changepreview

import (
	"context"
	"math"
	"slices"

	"github.com/creto-systems/creto/access/workload"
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

// findStops lists the workloads and agents that can act before the events, but not after them, and
// those that a limit would block.
func (p *preview) findStops(ctx context.Context) error {
	listed := make(map[nhi.ID]bool)
	for _, b := range workload.List(p.View, "", math.MaxInt) {
		if err := ctx.Err(); err != nil {
			return err
		}
		found, err := p.checkWorkload(b.Body.Name, b.Body.Agent)
		if err != nil {
			return err
		}
		if found {
			listed[b.Body.Agent] = true
		}
	}
	var cursor nhi.ID
	for more := p.revokes || p.exhausted != nil; more; {
		if err := ctx.Err(); err != nil {
			return err
		}
		page := registry.ListIdentities(ledger.RegistryView(p.View), cursor, identitiesPerPage, p.View.NextIndex())
		for _, who := range page {
			cursor = who.ID
			if who.Type == registry.Human || who.Status != registry.Active || listed[who.ID] {
				continue
			}
			if err := p.checkAgent(who.ID); err != nil {
				return err
			}
		}
		more = len(page) == identitiesPerPage
	}
	return nil
}

// checkWorkload lists a workload if it stops or is blocked.
func (p *preview) checkWorkload(name string, agent nhi.ID) (found bool, _ error) {
	runs := p.workloadRuns(p.after, name)
	if runs && p.exhausted == nil || !p.workloadRuns(p.View, name) {
		return false, nil
	}
	if !runs {
		p.Workloads = append(p.Workloads, name)
		return true, nil
	}
	b, _ := workload.Get(p.after, name)
	return p.noteBlocked(Blocked{Workload: name, Agent: agent}, b.Body.Account)
}

// checkAgent lists an agent if it stops or is blocked.
func (p *preview) checkAgent(agent nhi.ID) error {
	accounts := p.agentAccounts(p.after, agent)
	acts := len(accounts) > 0
	if acts && p.exhausted == nil || len(p.agentAccounts(p.View, agent)) == 0 {
		return nil
	}
	if !acts {
		p.Agents = append(p.Agents, agent)
		return nil
	}
	_, err := p.noteBlocked(Blocked{Agent: agent}, accounts...)
	return err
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

// agentAccounts returns the accounts of an agent's usable delegations, with the root for one that names
// none. It is empty if the agent cannot act.
func (p *preview) agentAccounts(v ledger.View, agent nhi.ID) (accounts []nhi.ID) {
	identities := ledger.RegistryView(v)
	for _, id := range registry.NewestLinksTo(identities, agent, maxAgentLinks) {
		chain, err := registry.ResolveChain(identities, id, v.NextIndex())
		if err != nil || chain.Live(p.Now) != nil || !usable(v, chain) {
			continue
		}
		named := namedAccounts(chain)
		if len(named) == 0 {
			named = []nhi.ID{v.Tenant().ID}
		}
		accounts = append(accounts, named...)
	}
	return accounts
}

// usable is false if a kill switch stops a chain, or if all the accounts that it names are closed.
func usable(v ledger.View, chain *registry.Chain) bool {
	if _, stopped := oversight.Stopped(v, chain.Members()); stopped {
		return false
	}
	accounts := namedAccounts(chain)
	return len(accounts) == 0 || slices.ContainsFunc(accounts, func(id nhi.ID) bool { return !isClosed(v, id) })
}

func namedAccounts(chain *registry.Chain) (accounts []nhi.ID) {
	for _, scope := range chain.Links[len(chain.Links)-1].Scopes {
		if account, ok := oversight.ResourceAccount(scope.Resource); ok {
			accounts = append(accounts, account)
		}
	}
	return accounts
}

// isClosed reports whether an account, or one above it, is closed.
func isClosed(v ledger.View, account nhi.ID) bool {
	path, _ := meter.Path(v, account, nil)
	return slices.ContainsFunc(path, func(id nhi.ID) bool {
		a, _ := meter.LookupAccount(v, id)
		return a.Closed != 0
	})
}
