package policy

import (
	"context"

	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/registry"
)

// Uncovered reports whether a policy lets a supervised agent force-push without asking anybody,
// although its team has not chosen to only record. Without an ID, the requester is any agent of its account.
func (c Cluster) Uncovered(ctx context.Context, p *Policy, by Requester) (bool, error) {
	runs, team, err := c.TryForcePush(ctx, p, by)
	return runs && team.Supervision != callerteam.Record, err
}

// TryForcePush reports whether a policy lets an agent force-push without asking anybody, and returns
// the agent's team.
func (c Cluster) TryForcePush(ctx context.Context, p *Policy, by Requester) (runs bool, team callerteam.Team, _ error) {
	auth, err := c.authority(ctx, by, by.Account)
	if err != nil {
		return false, team, err
	}
	who := AnyAgent()
	if !by.ID.IsZero() {
		if who, err = principalOf(by.ID, auth); err != nil {
			return false, team, err
		}
	}
	if who.Team, _, err = c.teamOf(ctx, by, who.Chain, by.Account); err != nil {
		return false, team, err
	}
	r, err := p.Evaluate(who, Action{
		Operation: "tool.Bash", Resource: registry.AccountResource(by.Account), Ancestors: pathOf(auth, by.Account)[1:],
		Parameters: map[string]string{"command": "git push --force"},
	})
	if err != nil {
		return false, team, err
	}
	return r.Outcome == Allow, who.Team, nil
}

// CoverageFix says what to do about an agent that Uncovered reports.
const CoverageFix = "put it in a team whose supervision is enforce, or publish a policy with approval rules for tools"
