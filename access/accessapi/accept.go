package accessapi

import (
	"cmp"
	"context"
	"slices"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// AssignedAgent is an agent that an administrator made act for a person.
type AssignedAgent struct {
	ID       nhi.ID
	Name     string
	By       string // the administrator's name
	Accepted bool
}

// AssignedAgents returns, by name, the agents that need a person's acceptance to use their connections.
func (s *Service) AssignedAgents(ctx context.Context, tenant, human nhi.ID) (agents []AssignedAgent, err error) {
	err = s.cfg.Read(ctx, tenant, func(state State) error {
		v, now := state.View, state.Info.GetTimeNs()
		name := func(id nhi.ID) string { return cmp.Or(state.Name(id), id.String()) }
		for id := range s.cfg.OwnedLinks(v, human, now) {
			chain, err := registry.ResolveChain(ledger.RegistryView(v), id, v.NextIndex())
			if err != nil || len(chain.Links) > 1 || chain.Live(now) != nil {
				continue
			}
			root := chain.Links[0]
			if how := signin.DelegationOf(v, root); how == authn.Assigned || how == authn.Accepted {
				agents = append(agents, AssignedAgent{root.Subject, name(root.Subject), name(root.Origin.By), how == authn.Accepted})
			}
		}
		return nil
	})
	slices.SortFunc(agents, func(a, b AssignedAgent) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), slices.Compare(a.ID[:], b.ID[:]), cmp.Compare(a.By, b.By))
	})
	return slices.Compact(agents), err
}

// AcceptAgent lets one of a person's AssignedAgents use their connections, or withdraws that.
func (s *Service) AcceptAgent(ctx context.Context, tenant, human, agent nhi.ID, withdraw bool) error {
	agents, err := s.AssignedAgents(ctx, tenant, human)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(agents, func(a AssignedAgent) bool { return a.ID == agent }) {
		return &Refusal{"this agent is not assigned to you"}
	}
	_, err = s.submit(ctx, tenant, &kind.AcceptAgentBody{Human: human, Agent: agent, Withdraw: withdraw})
	return err
}
