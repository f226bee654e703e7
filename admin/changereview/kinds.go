package changereview

import "cmp"

// description says how to show the events of a kind.
type description struct {
	action string // what the event does, as an infinitive

	// Two events change the same thing if their family and the values of these fields are the same.
	// An event without a family only adds something, so it is never stale.
	family string
	key    []string

	flags flags
}

type flags uint8

const (
	replaces   flags = 1 << iota // its body replaces that of the last event about the same thing
	named                        // the name in its addendum is part of its key
	proposable                   // `creto apply` produces it
	consoleOnly
)

func by(fields ...string) []string { return fields }

// descriptions has every kind that a passkey can confirm.
var descriptions = map[string]description{
	"access.group_roles":      {"set the roles of groups", "group roles", nil, replaces},
	"access.rules":            {"set the sign-in rules", "sign-in rules", nil, replaces | proposable},
	"approval.cancel":         {action: "cancel the approval request"},
	"admin.archive.loss":      {action: "accept the loss of the archive's missing objects"},
	"admin.read_token.add":    {action: "create the read token"},
	"admin.read_token.remove": {action: "remove the read token"},
	"admin.role.set":          {"set the roles", "roles", by("ID"), replaces},
	"change.accept":           {action: "confirm the request", flags: consoleOnly},
	"change.part":             {action: "continue the request", flags: consoleOnly},
	"change.second":           {action: "confirm the request as the second admin", flags: consoleOnly},
	"oversight.stop":          {"change the kill switch", "kill switch", by("Agent"), 0},
	"policy.publish":          {"publish the policy", "policy", nil, proposable},
	"team.managers":           {"set the managers", "managers", by("Account"), replaces},
	"team.set":                {"set the team's supervision and approvers", "team", by("Account"), replaces},

	"admin.tenant.two_admins": {"change the rule of two admins", "two admins", nil, 0},

	// See ledger.ConfirmableUnderTwoAdmins.
	"admin.erase.subject": {action: "erase the personal data"},
	"admin.hold.release":  {action: "lift the legal hold"},
	"admin.hold.set":      {action: "place the legal hold"},
	"admin.retention.set": {"set the retention periods", "retention", nil, replaces},
	"approver.away":       {"set the absence", "absence", by("Human"), replaces},
	"change.settings":     {"set the proposers", "change requests", nil, replaces},
	"identity.erase":      {action: "erase the details"},

	// The sender of an invitation would learn its secret, and could enroll their own passkey.
	"approver.invite":         {action: "create the invitation", flags: consoleOnly},
	"approver.passkey.revoke": {action: "revoke the passkey"},
	"approver.set":            {"set the groups and contact details", "approver", by("Human"), replaces},

	"identity.confirm":  {action: "confirm the identity"},
	"identity.join":     {action: "state whether two identities are one person"},
	"identity.register": {"register the identity", "identity", nil, named},
	"identity.resume":   {"resume the identity", "status", by("ID"), 0},
	"identity.revoke":   {action: "revoke the identity"},
	"identity.suspend":  {"suspend the identity", "status", by("ID"), 0},
	"delegation.assign": {action: "create the delegation"},
	"delegation.guard":  {action: "store the guard"},
	"delegation.revoke": {action: "revoke the delegation"},
	"token.create":      {action: "create the API key"},
	"token.revoke":      {action: "revoke the API key"},
	"workload.bind":     {"bind the workload", "workload", by("Name"), replaces},
	"workload.starters": {"set who starts the workload's jobs", "starters", by("Name"), replaces},
	"workload.unbind":   {"unbind the workload", "workload", by("Name"), 0},

	"channel.remove":          {"remove the channel", "channel", by("Name"), 0},
	"channel.set":             {"set the channel", "channel", by("Name"), replaces | proposable},
	"channel.test":            {action: "send a test message"},
	"sandbox.template":        {"set the sandbox template", "template", by("Name"), replaces | proposable},
	"sandbox.template.budget": {"set the budget of the sandbox template", "template budget", by("Name"), replaces | proposable},
	"sandbox.template.remove": {"remove the sandbox template", "template", by("Name"), 0},

	"quota.account":        {"create the account", "account", by("Parent"), named | proposable},
	"quota.account.close":  {"close or reopen the account", "closing", by("Account"), proposable},
	"quota.account.rename": {"rename the team", "name", by("Account"), 0},
	"quota.account.move":   {"move the account", "parent", by("Account"), replaces},
	"quota.correct":        {action: "reverse the overage"},
	"quota.grant":          {action: "grant the credit"},
	"quota.raise":          {action: "raise the limit"},
	"quota.renumber":       {action: "give new reservations IDs that are not log indexes"},
	"quota.set":            {"set the limit", "limit", by("Account", "Meter", "Period"), replaces | proposable},
	"quota.share":          {"share the limit", "share", by("Account", "Meter", "Period", "For"), replaces},
	"quota.writeoff":       {action: "write off the reservation"},
	"meter.define":         {"define the meter", "meter", by("Name"), replaces | proposable},
	"meter.retire":         {"retire the meter", "meter", by("Name"), 0},
	"usage.import":         {action: "import the usage"},
	"usage.reverse":        {action: "reverse the usage"},
	"restore.coverage":     {action: "state which lost time is recorded again"},
	"restore.number":       {action: "void the lost number"},
	"restore.usage":        {action: "record the lost usage again"},
	"inference.reconcile":  {action: "record the reconciliation"},
	"inference.resolve":    {action: "resolve the call"},

	"book.activate":       {"approve the price book", "book", by("ID"), 0},
	"book.mark":           {"mark the price book", "mark", by("ID"), 0},
	"book.propose":        {"propose the price book", "book", by("ID"), proposable},
	"book.store":          {action: "store the price book", flags: proposable},
	"customer.assign":     {action: "map the external ID"},
	"customer.set":        {"set the customer", "customer", by("Account"), replaces | proposable},
	"plan.set":            {"set the plan", "plan", by("Name"), replaces},
	"subscription.cancel": {"cancel the subscription", "subscription", by("Subscription"), 0},
	"subscription.pause":  {"pause the subscription", "subscription", by("Subscription"), 0},
	"subscription.resume": {"resume the subscription", "subscription", by("Subscription"), 0},
	"subscription.set":    {"set the subscription", "subscription", by("ID"), replaces},
	"fund.close":          {action: "close the wallet or commitment"},
	"fund.open":           {action: "open the wallet or commitment"},
	"fund.topup":          {action: "top up the wallet"},
	"invoice.collect":     {action: "collect the invoice through Stripe"},
	"invoice.credit":      {action: "issue the credit note"},
	"invoice.dispute":     {action: "mark the invoice as disputed"},
	"invoice.issue":       {action: "issue the invoice"},
	"invoice.pay":         {action: "mark the invoice as paid"},
	"invoice.void":        {action: "void the invoice"},
	"stripe.cancel":       {action: "cancel the Stripe batch"},
	"stripe.customer":     {"link the customer to Stripe", "Stripe customer", by("Customer"), replaces},
	"stripe.payer":        {"link the customer to Stripe for payments", "Stripe payer", by("Customer"), replaces},
	"stripe.resolve":      {action: "resolve the Stripe problem"},
	"stripe.set":          {"set the Stripe mapping", "Stripe mapping", nil, replaces},
}

// Action says what an event of a confirmable kind does, such as "set the limit".
func Action(kind string) string { return cmp.Or(descriptions[kind].action, kind) }
