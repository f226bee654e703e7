package erasure

import (
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/workload"
	messaging "github.com/creto-systems/creto/messaging/kind"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/control"
	oversight "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/toolcatalog"
	sandbox "github.com/creto-systems/creto/sandbox/kind"
)

// class is a set of the types of subjects.
type class uint8

const (
	people   class = 1 << iota
	agents         // and services
	accounts       // and customers

	anybody = people | agents | accounts
)

// rule says whom the addenda of some kinds of events are about.
type rule struct {
	kinds   []string
	data    string // what they hold, for the plan
	isAbout test
	// unindexed are the subjects whose erasure must read every event of the kinds. The others find
	// theirs by signer, delegation, account or ledger.Kind.About.
	unindexed class
}

// What addenda hold.
const (
	names     = "Names"
	profiles  = "Contact details and profiles"
	customers = "Customer details and external IDs"
	usage     = "Stored copies and properties of usage"
	reasons   = "Reasons, comments and suggestions"
	runs      = "Output, details and saved work of runs"
	attached  = "Other attached data"
)

// rules has every kind of a tenant's log once. A change to it changes Apply's results.
var rules = []rule{
	// People and agents
	{[]string{registry.KindRegister}, names, field(func(b *registry.RegisterBody) nhi.ID { return b.ID }), people | agents},
	{[]string{access.Person}, names, field(func(b *access.PersonBody) nhi.ID { return b.Human }), 0},
	{[]string{access.SubAgent}, names, field(func(b *access.SubAgentBody) nhi.ID { return b.Agent }), agents},
	{[]string{access.Agent}, names, withBody(func(s *subject, _ event, b *access.AgentBody) bool { return s.hasAny(b.Human, b.Agent, b.Account) }), 0},
	{[]string{access.SCIMUser}, profiles, field(func(b *access.SCIMUserBody) nhi.ID { return b.Human }), 0},
	{[]string{access.Profile}, profiles, field(func(b *access.ProfileBody) nhi.ID { return b.Human }), 0},
	{[]string{oversight.SetApprover}, profiles, field(func(b *oversight.ApproverBody) nhi.ID { return b.Human }), people},
	{[]string{oversight.Invite}, profiles, field(func(b *oversight.InviteBody) nhi.ID { return b.Human }), people},
	{[]string{access.Connect}, "Tokens for MCP servers", field(func(b *access.ConnectBody) nhi.ID { return b.Human }), 0},
	{[]string{access.Job}, "Details of CI jobs", withBody(func(s *subject, _ event, b *access.JobBody) bool { return s.has[b.Agent] || s.hasAny(b.Starters...) }), 0},
	{[]string{workload.KindStarters}, "Replaced lists of CI users", withBody(aboutCIUsers), people},
	{[]string{"setup.run"}, "Replaced records of setup", aboutSetupRun, people},

	// Accounts and customers
	{[]string{meter.Account, "quota.account.customer"}, names, field(func(b *meter.AccountBody) nhi.ID { return b.ID }), accounts},
	{[]string{meter.RenameAccount}, names, field(func(b *meter.RenameAccountBody) nhi.ID { return b.Account }), accounts},
	{[]string{meter.CustomerSet}, customers, field(func(b *meter.CustomerBody) nhi.ID { return b.ID }), accounts},
	{[]string{meter.SubscriptionSet}, customers, withBody(func(s *subject, _ event, b *meter.SubscriptionBody) bool {
		return s.has[b.Customer] || aboutSubscription(s, b.ID)
	}), accounts},
	{[]string{meter.CustomerAssign}, customers, withBody(func(s *subject, _ event, b *meter.AssignBody) bool { return aboutSubscription(s, b.Subscription) }), accounts},
	{[]string{meter.FundOpen}, customers, field(func(b *meter.FundBody) nhi.ID { return b.Customer }), accounts},
	{[]string{meter.InvoiceIssue}, "Stored invoices", field(func(b *meter.InvoiceBody) nhi.ID { return b.Customer }), accounts},
	{[]string{meter.ExternalUsage}, usage, withBody(aboutExternalUsage), accounts},
	{[]string{meter.Usage, meter.ImportUsage, meter.Reserve, meter.Settle, meter.Close, meter.WriteOff}, usage, aboutUsage, 0},

	// The work of agents, and what people say about it
	{[]string{oversight.Request, oversight.Claim, oversight.Report, oversight.Cancel}, "Arguments of tool calls and requests", aboutWork, 0},
	{[]string{control.KindUnchecked}, "Arguments of tool calls and requests", withBody(aboutUncheckedCall), anybody},
	{[]string{"inference.reserve", "inference.settle", "inference.progress", "inference.resolve"}, "Properties of model calls", aboutWork, 0},
	{[]string{oversight.Vote}, reasons, withBody(func(s *subject, _ event, b *oversight.VoteBody) bool { return aboutEarlierWork(s, b.Request) }), anybody},
	{[]string{oversight.Decide}, reasons, withBody(aboutDecision), anybody},
	{[]string{oversight.Comment}, reasons, withBody(func(s *subject, _ event, b *oversight.CommentBody) bool { return aboutEarlierWork(s, b.Request) }), anybody},
	{[]string{oversight.Review}, reasons, withBody(func(s *subject, _ event, b *oversight.ReviewBody) bool { return aboutEarlierWork(s, b.Request) }), anybody},
	{[]string{oversight.BudgetRequest}, reasons, aboutBudgetRequest, 0},
	{[]string{oversight.Stop}, reasons, field(func(b *oversight.StopBody) nhi.ID { return b.Agent }), people | agents},
	{[]string{oversight.Standing}, "Commands that are always allowed", field(func(b *oversight.StandingBody) nhi.ID { return b.Agent }), people | agents},
	{[]string{toolcatalog.Kind}, "Definitions of MCP tools", withBody(func(s *subject, _ event, b *toolcatalog.Body) bool { return s.hasAny(b.Agent, b.Person) }), people | agents},
	{[]string{sandbox.Claim, sandbox.Create, sandbox.Extend, sandbox.Kill}, runs, aboutWork, 0},
	{[]string{sandbox.Report}, runs, withBody(func(s *subject, _ event, b *sandbox.ReportBody) bool { return aboutEarlierWork(s, b.Claim) }), anybody},
	{[]string{messaging.Send}, "Messages", withBody(func(s *subject, e event, b *messaging.SendBody) bool { return s.has[b.To] || aboutWork(s, e) }), 0},
	{[]string{messaging.Keys, messaging.Prekeys, messaging.Open, messaging.Ack, messaging.Close}, attached, aboutWork, 0},

	// The company's settings and records
	{[]string{
		"access.rules", "change.accept", "change.chunk", "change.request", "channel.set", "policy.publish", "setup.emergency", "team.set",
	}, "", aboutCompany, 0},

	// Creto attaches nothing to these kinds.
	{[]string{
		"access.accept_agent", "access.disconnect", "access.end_login", "access.group_roles", "access.role_token", "access.rotate_tokens",
		"access.read", "access.scim_group", "access.scim_link", "access.scim_member", "access.sender_token", "access.sign_out", "access.token",
		"admin.archive.loss", "admin.erase.subject", "admin.erase.tenant", "admin.hold.release", "admin.hold.set", "admin.read_token.add",
		"admin.read_token.remove", "admin.retention.set", "admin.role.set", "admin.tenant.delegate", "admin.tenant.member_default",
		"admin.tenant.strict", "admin.tenant.two_admins", "setup.two_admins",
		"approval.standing.revoke", "approval.void", "approval.withdraw",
		"approver.away", "approver.confirm", "approver.enroll", "approver.passkey.revoke", "approver.session", "approver.signout",
		"book.activate", "book.mark", "book.propose", "book.reject", "book.store",
		"change.close", "change.part", "change.second", "change.settings", "channel.remove", "channel.test",
		"checkpoint.mail",
		"control.statement", "control.statement.v2", "customer.terms",
		"delegation.assign", "delegation.guard", "delegation.register", "delegation.revoke",
		"expiry.digest", "fund.close", "fund.topup",
		"identity.confirm", "identity.erase", "identity.join", "identity.resume", "identity.revoke", "identity.rotate", "identity.suspend",
		"inference.reconcile", "inference.reprice",
		"invoice.collect", "invoice.credit", "invoice.dispute", "invoice.pay", "invoice.void",
		"meter.define", "meter.retire", "outbox.callback", "outbox.sent", "outbox.take", "plan.set",
		"quota.account.close", "quota.account.move", "quota.correct", "quota.grant", "quota.raise", "quota.release", "quota.renumber", "quota.set", "quota.share",
		"restore.change", "restore.coverage", "restore.number", "restore.review", "restore.usage",
		"sandbox.bind", "sandbox.budget", "sandbox.node", "sandbox.offer", "sandbox.sample", "sandbox.stop", "sandbox.template",
		"sandbox.template.budget", "sandbox.template.remove", "sandbox.token", "sandbox.usage", "setup.finalize", "setup.operator",
		"stripe.batch", "stripe.cancel", "stripe.customer", "stripe.entitled", "stripe.notice", "stripe.payer", "stripe.payment",
		"stripe.refresh", "stripe.resolve", "stripe.sent", "stripe.set",
		"subscription.cancel", "subscription.pause", "subscription.resume", "supervision.gap", "team.managers",
		"upstream.record", "upstream.remove", "upstream.set",
		"token.create", "token.revoke", "usage.reverse", "workload.bind", "workload.exchange", "workload.unbind",
	}, attached, aboutNamed, 0},
}

var ruleOf = func() map[string]*rule {
	byKind := make(map[string]*rule)
	for i := range rules {
		for _, kind := range rules[i].kinds {
			byKind[kind] = &rules[i]
		}
	}
	return byKind
}()

// Declared returns the kinds that say whom their addenda are about.
func Declared() (kinds []string) {
	for i := range rules {
		kinds = append(kinds, rules[i].kinds...)
	}
	return kinds
}
