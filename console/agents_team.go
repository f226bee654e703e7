package console

import (
	"cmp"
	"net/http"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/oversight"
)

// unenforcedWarning explains what follows if a new supervised agent is in no team that enforces. It is
// empty for any other agent. parent is the account above the agent's, or zero.
func unenforcedWarning(v ledger.View, agent *agents.Issued, parent nhi.ID) string {
	if len(callerteam.SupervisedAccounts(agent.Link)) == 0 {
		return ""
	}
	account := agent.Account
	if _, exists := meter.LookupAccount(v, account); !exists {
		account = cmp.Or(parent, v.Tenant().ID)
	}
	const effect = ", so its dangerous calls, such as a force-push, will not wait for anybody " +
		"unless the policy has a rule for agents outside the teams that enforce."
	switch team := oversight.CallerTeam(v, nil, account, meter.Ancestors); team.Supervision {
	case callerteam.Enforce:
		return ""
	case "":
		return "The agent is in no supervised team" + effect
	default:
		return "The supervision of the agent's team is set to " + team.Supervision + effect
	}
}

// checkTeamChoice refuses an agent with a warning, unless the admin has accepted that.
func checkTeamChoice(r *request, warning string) error {
	if warning == "" || r.PostForm.Has("unenforced") {
		return nil
	}
	return failure(http.StatusBadRequest, "%s Enter a team that enforces, or select Allow without an enforcing team.", warning)
}
