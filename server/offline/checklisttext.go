package offline

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ops/lostevents"
)

const (
	adviceApprovals = `Approvals: open requests return to pending, and standing grants stop voting. Each action may
  already have run or been denied. Check the target system, then:
    creto approval cancel REQUEST --as ADMIN         it has run or was denied (as a tenant admin)
    creto approval deny REQUEST --as APPROVER        the same, as an approver
    creto approval approve REQUEST --as APPROVER     it should still run
    creto approval standing revoke GRANT --as ADMIN  end a suspended standing grant
    creto approval standing create ...               replace it, as its approver
  --as names a key. Without one, people decide and end grants in the console. A tenant admin who
  is logged in can cancel without --as.`

	adviceFinalize = `The backup is at feature level %d, where nodes serve no clients. When every node runs, finalize:
    creto cluster finalize              "creto setup" does this itself`

	adviceRest = `Revocations and kill switches: those made after the backup are undone. Repeat them first:
    creto identity revoke ID, creto identity suspend ID, creto delegation revoke LINK
    creto token revoke TOKEN, creto kill-switch set AGENT
Erasures: data that was erased after the keyring was written is back. Prepare again with the newest
  keyring, or repeat them: creto erase request ID, creto erase subject ID, creto erase leaf INDEX
Payments: pending collections stop. Repeat later Stripe links, credit notes, voids and manual
  payments. Then "creto invoice collect NUMBER" finds an earlier charge instead of repeating it.
Spend: budgets lack what was spent after the backup. Compare with the providers' bills, then:
    creto inference calls --unresolved  list calls for "creto inference resolve"
    creto usage add cost_usd=AMOUNT --account ACCOUNT --as KEY  record the rest, such as 0.38USD
  KEY is the key file of the tenant's authority or of an admin. A passkey cannot confirm usage.`

	adviceStopped = `Agents are stopped. When a tenant's checks are done, run: creto kill-switch clear --all`

	adviceRunning = `Agents are NOT stopped. Run "creto kill-switch set --all" in each tenant before they reconnect`
)

// Text returns the checklist for the operator: what to do, and then each tenant's state. stopped
// says that the restore sets every tenant's kill switch.
func (c *Checklist) Text(stopped bool) string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("The backup ends at %s. The restored cluster knows nothing after that time.", c.Cutoff.Format(time.RFC3339))
	if c.Level < level.MinServed {
		line(adviceFinalize, c.Level)
	}
	switch {
	case stopped:
		line("%s", adviceStopped)
	case c.Level >= level.Resilience:
		line("%s,\n  or prepare again with --stop-agents.", adviceRunning)
	default:
		line("%s.", adviceRunning)
	}
	line("%s\n%s", adviceApprovals, adviceRest)
	if c.Lost != nil {
		b.WriteString("\n" + c.Lost.Text())
	}
	for _, t := range c.Tenants {
		label := func(id string) string { return lostevents.Label(t.Names[id], id) }
		line("\nTenant %s", t.Tenant)
		for _, r := range t.Requests {
			line("  request %d: %s, %s %q by agent %s, votes: %d", r.ID, r.State, r.Operation, r.Resource, label(r.Agent), r.Votes)
		}
		for _, g := range t.StandingGrants {
			if g.Always {
				line("  standing grant %d: %s %q always, for the agents of %s; its owner can allow it again in the console", g.ID, g.Operation, cmp.Or(g.Command, "*"), label(g.Approver))
				continue
			}
			line("  standing grant %d: %s %q for agent %s by %s, used %d of %d", g.ID, g.Operation, g.Resource, label(g.Agent), label(g.Approver), g.Used, g.Uses)
		}
		for _, budget := range t.Budgets {
			line("  budget of account %s: spent %s of %s/%s, held %s", label(budget.Account), budget.Spent, budget.Limit, budget.Period, budget.Held)
		}
		for _, total := range t.Totals {
			loss := "lacks the actions after the backup"
			if total.Reset {
				loss = "starts at zero, because no keyring has the key of its groups"
			}
			line("  running total %s: %s; lower its limits until its period or window has passed", total.Name, loss)
		}
		for _, call := range t.Calls {
			line("  open model call %d: deployment %q, agent %s", call.ID, call.Deployment, label(call.Agent))
		}
		for _, agent := range t.KillSwitches {
			line("  kill switch: %s", label(agent))
		}
		for _, problem := range t.Problems {
			line("  %s", problem)
		}
	}
	return b.String()
}
