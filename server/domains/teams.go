package domains

import (
	"fmt"
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	approval "github.com/creto-systems/creto/oversight/kind"
)

// Groups returns the groups by which policies know a signer whose event charges an account.
func Groups(v ledger.View, chain *registry.Chain, account nhi.ID) []string {
	return oversight.CallerTeam(v, chain, account, Ancestors).Groups()
}

// ownLoginTeams implements inference.Teams.
type ownLoginTeams struct{}

func (ownLoginTeams) LacksBudget(v ledger.View, account nhi.ID) bool {
	team, ownLogin := oversight.OwnLoginTeam(v, account, Ancestors)
	return ownLogin && !meter.HasBudget(v, team)
}

// WithoutTeams rewrites Cedar text for an enforcer that knows no teams. A rule for the teams that
// enforce then names their accounts. If those do not fit into a policy, it applies to every account.
func WithoutTeams(v ledger.View, text string) string {
	if !strings.Contains(text, callerteam.EnforceCondition) {
		return text
	}
	var accounts []string
	for _, id := range oversight.TeamAccounts(v) {
		if team := oversight.TeamOf(v, id); team != nil && team.Supervision == callerteam.Enforce {
			accounts = append(accounts, fmt.Sprintf("Account::%q", id))
		}
	}
	if len(accounts) == 0 {
		return text
	}
	condition := "when { resource in [" + strings.Join(accounts, ", ") + "] }"
	if listed := strings.ReplaceAll(text, callerteam.EnforceCondition, condition); len(listed) <= approval.MaxPolicyBytes {
		return listed
	}
	return strings.ReplaceAll(text, callerteam.EnforceCondition, "")
}
