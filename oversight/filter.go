package oversight

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// AlwaysRefuses reports whether a plain action would be refused at a time whatever its parameters are:
// it is malformed, the chain does not cover it, or the policy denies it. account is the one that the
// request would charge. It evaluates Cedar, so Apply must not call it.
func (o *Oversight) AlwaysRefuses(v ledger.View, a *kind.Action, chain *registry.Chain, account nhi.ID, engine *authz.Engine, guards []*authz.Guard, at int64) bool {
	return o.alwaysRefuses(v, a, chain, account, engine, guards, at, nil)
}

// AlwaysRefusesRun is [Oversight.AlwaysRefuses] for an action in a run, which has the groups of runs.
func (o *Oversight) AlwaysRefusesRun(v ledger.View, a *kind.Action, chain *registry.Chain, account nhi.ID, engine *authz.Engine, guards []*authz.Guard, at int64) bool {
	groups := append(CallerTeam(v, chain, account, o.ancestors).Groups(), authz.GroupOfRun(a.Operation))
	return o.alwaysRefuses(v, a, chain, account, engine, guards, at, groups)
}

func (o *Oversight) alwaysRefuses(v ledger.View, a *kind.Action, chain *registry.Chain, account nhi.ID, engine *authz.Engine, guards []*authz.Guard, at int64, groups []string) bool {
	req, err := o.authzRequest(v, a.Agent, a, nil, chain)
	if err != nil {
		return true
	}
	req.Groups = append(req.Groups, groups...)
	if chain != nil {
		ev := &nhi.Event{LedgerID: chain.Links[len(chain.Links)-1].Ledger, Tenant: v.Tenant().ID, Agent: a.Agent, Link: chain.ID(), Account: account}
		if o.covered(v, &ledger.Event{Event: ev, Chain: chain}, &requestRow{Action: *a}, at) != nil {
			return true
		}
	}
	return engine.AlwaysDenies(&req, guards)
}
