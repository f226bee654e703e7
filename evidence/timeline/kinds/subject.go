package kinds

import "strings"

// subjects name what a kind without a Timeline phrase records, by the kind or by a prefix of it.
var subjects = map[string]string{
	"access.rules": "the sign-in rules", "access.person": "a person's groups at sign-in", "access.agent": "a new personal agent",
	"access.token": "a token for a personal agent", "access": "the end of a login",
	"workload": "a change to a workload's binding", "workload.exchange": "a token for a workload", "workload.job": "who started a CI job",
	"supervision": "a gap in an agent's supervision",
	"outbox":      "a step of a notification's delivery", "channel": "a test of a channel", "expiry": "a reminder of expiring credentials",
	"admin": "a change to the tenant's settings", "admin.act": "an administrator's call", "admin.erase": "an erasure", "system.erased": "an erasure",
	"system.archived": "the archiving of events",
	"system.pruned":   "the pruning of old events", "system.tenant": "a restore of the cluster", "delegation": "a guard policy",
	"book": "the text of a price book", "meter": "a change to a meter", "usage": "usage from another system",
	"quota": "an adjustment to a limit or its usage", "quota.account": "a change to an account",
	"customer": "a change to a customer", "plan": "a change to a plan", "subscription": "a change to a subscription",
	"fund": "a change to prepaid credit", "invoice": "a change to an invoice", "stripe": "a step of billing with Stripe",
	"sandbox": "a sandbox node's capacity", "sandbox.template": "a change to a sandbox template", "system.sandbox": "the loss of a sandbox node",
}

// Subject returns what an event of a kind without a Timeline phrase records, or else the kind.
func Subject(kind string) string {
	for prefix := kind; prefix != ""; prefix = prefix[:max(strings.LastIndex(prefix, "."), 0)] {
		if subject, ok := subjects[prefix]; ok {
			return subject
		}
	}
	return kind
}
