package registry

import "slices"

// administrative are the actions that change who may do what, what it costs, or what is on record.
// Replicated decisions depend on this list, so changing it requires a new feature level.
var administrative = []string{
	"access.*", "admin.*", "approver.*", "delegation.*", "identity.*", "outbox.*", "oversight.*", "token.*", "workload.*",

	"approval.decide", "approval.review", "approval.standing", "approval.standing.revoke", "approval.vote", "approval.withdraw",
	"channel.remove", "channel.set", "channel.test", "policy.publish",

	"inference.resolve", "meter.define", "meter.retire", "usage.import", "usage.reverse",
	"quota.account", "quota.account.close", "quota.account.move", "quota.correct", "quota.grant", "quota.raise",
	"quota.set", "quota.share", "quota.writeoff",

	"book.activate", "book.mark", "book.propose", "book.store", "customer.assign", "customer.set", "fund.close", "fund.open", "fund.topup",
	"invoice.collect", "invoice.credit", "invoice.dispute", "invoice.issue", "invoice.pay", "invoice.void", "plan.set",
	"stripe.cancel", "stripe.customer", "stripe.payer", "stripe.resolve", "stripe.set",
	"subscription.cancel", "subscription.pause", "subscription.resume", "subscription.set",

	"sandbox.template", "sandbox.template.remove",
}

// Administrative reports whether an action of a scope or a token is administrative, or a wildcard
// that covers such an action. The wildcard inference.* is not, because inference.resolve must be named.
func Administrative(action string) bool {
	return action != "inference.*" &&
		slices.ContainsFunc(administrative, func(a string) bool { return actionIn(action, a) || actionIn(a, action) })
}
