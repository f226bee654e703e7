package audit

import (
	"slices"

	"github.com/creto-systems/creto/ledger/verify"
)

// A list is a set of entries that a population contains or a statement of a pack counts.
type list struct {
	name  string
	title string
	// match is nil for the lists that a tracker fills.
	match func(*entry) bool
	// kinds, if set, has every kind that a population can contain.
	kinds []string
	// population lists must not lose a row when a payload is removed.
	population bool
	// needsBody marks a list that can be wrong if payloads are missing.
	needsBody bool
	// approvedOnly leaves out the results of the period's actions that needed no approval.
	approvedOnly bool
	// explanation is set for exceptions, which every pack shows.
	explanation string
	// extra has the columns that follow the common ones.
	extra []string
	// notInV1 marks a list that format v1 lacks, and inV1 changes a copy into that format's definition.
	notInV1 bool
	inV1    func(*list)
}

// listOwners exists from format v3. A pack leaves its entries out of secondPersonLists.
const listOwners = "owner-confirmations"

var secondPersonLists = []string{"decisions", "grants", "executions", "standing-grants", "unknown-results"}

// The lists whose rows show what later entries did.
const (
	listApprovals = "approvals"
	listCalls     = "model-calls"
)

// The lists that trackers fill.
const (
	listUnreviewed = "break-glass-unreviewed"
	listReviewed   = "break-glass-reviewed"
	listGaps       = "sequence-gaps"
	listUnresolved = "unresolved-calls"
	listRestores   = "restores"
	listReapproved = "approved-after-restore"
	listEarlySteps = "steps-ended-early"
	listResolved   = "calls-resolved-by-hand"
	listUnused     = "unused-numbers"
)

func accepted(kinds ...string) func(*entry) bool {
	return func(e *entry) bool { return e.accepted() && e.is(kinds...) }
}

// acceptedPopulation returns the population of the accepted entries of some kinds.
func acceptedPopulation(name, title string, kinds ...string) *list {
	match := func(e *entry) bool { return e.accepted() && e.is(kinds...) && !e.unlisted() }
	return &list{name: name, title: title, population: true, kinds: kinds, match: match}
}

// refusedAsSelf matches the kinds when they were refused because another person must act.
func refusedAsSelf(kinds ...string) func(*entry) bool {
	return func(e *entry) bool { return e.Outcome.Code == verify.OutcomeSelfApproval && e.is(kinds...) }
}

func acceptedIf(kind string, test func(body value) bool) func(*entry) bool {
	return func(e *entry) bool { return e.accepted() && e.Kind == kind && test(e.body()) }
}

func outcome(codes ...verify.OutcomeCode) func(*entry) bool {
	return func(e *entry) bool { return slices.Contains(codes, e.Outcome.Code) && !e.refusedSpare() }
}

// hasFlow tests a sandbox sample for an egress decision that was, or was not, allowed.
func hasFlow(sample value, allowed bool) bool {
	return slices.ContainsFunc(sample.at(5).items(), func(flow value) bool { return (flow.at(6).text() == "allowed") == allowed })
}

func isOverride(e *entry) bool {
	return e.accepted() && (e.is("approval.withdraw") ||
		e.is("approval.vote", "approval.decide") && slices.Contains([]uint64{choiceDeny, choiceEdit, choiceRespond, choiceWithdraw}, e.body().at(2).uint()))
}

func hasDegradedTime(e *entry) bool { return e.Quality.Code != verify.QualityGood }

// hasCarriedTime matches the entries between an election and the new leader's first certificate. The
// previous certificate still bounds their time; beyond its ceiling they would be stale.
func hasCarriedTime(e *entry) bool {
	return e.Quality.Code == verify.QualityCarried && len(e.Quality.Cert) > 0
}

// lists are part of the released formats. A new list, or a new kind in one, needs a new format.
var lists = []*list{
	{name: "all", title: "All entries", population: true, match: func(*entry) bool { return true }},
	{name: listApprovals, title: "Approval requests", population: true, kinds: []string{"approval.request", "budget.request"},
		match: accepted("approval.request", "budget.request"),
		extra: historyColumns, inV1: func(l *list) { l.extra = nil }},
	acceptedPopulation("decisions", "Votes and other decisions of approvers, excluding refused ones", "approval.vote", "approval.decide", "approval.withdraw"),
	{name: "usage", title: "Recorded usage and its reversals", population: true, match: func(e *entry) bool {
		return e.accepted() && (len(e.Quantities) > 0 || e.is("usage", "usage.*"))
	}, kinds: []string{"usage", "usage.*", "quota.settle", "quota.close", "quota.writeoff", "inference.settle",
		"system.inference.resolved", "sandbox.usage", "sandbox.sample", "message.send", "system.void"}},
	{name: "refusals", title: "Refused events", population: true, match: (*entry).refused},
	acceptedPopulation("access-changes", "Changes to identities, keys, delegations, tokens, roles, approvers and access settings",
		"identity.register", "identity.rotate", "identity.suspend", "identity.resume", "identity.revoke", "delegation.*", "token.*",
		"admin.role.set", "admin.read_token.*", "admin.tenant.strict", "admin.tenant.delegate", "identity.confirm", "admin.min_suite",
		"admin.tenant.member_default", "identity.join", "system.identity.*",
		"access.rules", "access.person", "access.agent", "access.scim_user", "access.scim_link", "access.scim_group", "access.scim_member",
		"access.connect", "access.disconnect", "workload.bind", "workload.unbind", "team.managers", "access.group_roles", "access.accept_agent",
		"approver.set", "approver.invite", "approver.enroll", "approver.passkey.revoke", "approver.away"),
	acceptedPopulation("config-changes", "Changes to policies, accounts, quotas, meters, billing settings, channels and sandbox templates",
		"policy.publish", "team.set", "quota.account*", "quota.set", "quota.grant", "quota.share", "quota.raise", "system.approval.closed", "meter.*", "book.propose", "book.activate",
		"plan.set", "stripe.set", "channel.set", "channel.remove", "sandbox.template*"),
	{name: listCalls, title: "Model calls admitted by the gateway, with their result and cost", population: true,
		kinds: []string{"inference.reserve"}, match: accepted("inference.reserve"), extra: callColumns,
		inV1: func(l *list) { l.title, l.extra = "Model calls admitted by the gateway", nil }},
	acceptedPopulation("sandboxes", "Sandboxes requested", "sandbox.create", "sandbox.claim"),

	{name: "delegated", title: "Accepted entries that belong to a delegation", match: func(e *entry) bool { return e.accepted() && !e.Link.IsZero() }},
	{name: "policies", title: "Policies and approval chains published", match: accepted("policy.publish")},
	{name: "policy-refusals", title: "Events that policy denied, or refused for lack of approval", match: outcome(verify.OutcomeDenied, verify.OutcomeNeedsApproval)},
	{name: "access-refusals", title: "Events refused by policy, or as unauthorized, expired, not yet valid, revoked, suspended, or badly or weakly signed", match: outcome(
		verify.OutcomeDenied, verify.OutcomeExpired, verify.OutcomeRevoked, verify.OutcomeFrozen, verify.OutcomeNotYetValid,
		verify.OutcomeUnauthorized, verify.OutcomeWeakSuite, verify.OutcomeBadSignature)},
	{name: "self-approvals", title: "Votes refused because the voter was in the requester's delegation chain", match: refusedAsSelf("approval.vote", "approval.decide")},
	{name: "self-reviews", title: "Reviews and price book activations refused because another person must make them", match: refusedAsSelf("approval.review", "book.activate")},
	{name: "grants", title: "Requests approved, including in advance or by break-glass", match: accepted("system.approval.granted")},
	{name: "multiple-approvals", title: "Requests approved by two or more people", needsBody: true,
		match: acceptedIf("system.approval.granted", func(b value) bool { return len(b.at(12).items()) >= 2 })},
	{name: "denials", title: "Requests denied or expired", match: accepted("system.approval.denied", "system.approval.expired")},
	{name: "executions", title: "Claims of approved actions, and their reported results", approvedOnly: true, match: accepted("approval.claim", "approval.report")},
	{name: listOwners, title: "Entries of actions that policy left to the agent's owner, without a second person", needsBody: true, match: (*entry).ofOwner},
	{name: "overrides", title: "Votes to deny, edit or answer a request, and withdrawals of approvals", needsBody: true, match: isOverride},
	{name: "comments", title: "Questions and answers on requests", match: accepted("approval.comment")},
	{name: "standing-grants", title: "Approvals given in advance, and their revocations", match: accepted("approval.standing*")},
	{name: "kill-switch", title: "Kill switches set or cleared", inV1: func(l *list) { l.match = accepted("oversight.stop") },
		match: func(e *entry) bool {
			return e.accepted() && (e.is("oversight.stop") || e.is(kindRestored) && e.body().at(8).bool())
		}},
	{name: "revocations", title: "Identities, keys, delegations and tokens suspended or revoked", match: accepted(
		"identity.suspend", "identity.revoke", "system.identity.suspended", "system.identity.revoked",
		"delegation.revoke", "token.revoke", "admin.read_token.remove", "approver.passkey.revoke")},
	{name: "sign-ins", title: "Console sign-ins and sign-outs", match: accepted("approver.session", "approver.signout")},
	{name: "administration", title: "Role, read token, retention and other admin.* events, accepted or refused", match: func(e *entry) bool { return e.is("admin.*") }},
	{name: "retention", title: "Changes to retention periods and legal holds", match: accepted("admin.retention.*", "admin.hold.*")},
	{name: "invoices", title: "Invoices issued, paid, disputed, credited or voided", match: accepted("invoice.*", "stripe.payment")},
	{name: "corrections", title: "Usage reversals, quota corrections and write-offs", match: accepted("usage.reverse", "quota.correct", "quota.writeoff")},
	{name: "certified-time", title: "Entries whose time a majority of at least three clocks certified", match: func(e *entry) bool {
		return e.Quality.Code == verify.QualityGood
	}},
	{name: "carried-time", title: "Entries whose time is within the limits of the previous leader's certificate", notInV1: true, match: hasCarriedTime},
	{name: "sandbox-receipts", title: "Signed receipts of a sandbox's isolation", match: accepted("sandbox.bind", "attestation.sandbox")},
	{name: "egress-allowed", title: "Sandbox reports with allowed outbound traffic", needsBody: true,
		match: acceptedIf("sandbox.sample", func(b value) bool { return hasFlow(b, true) })},
	{name: "egress-blocked", title: "Sandbox reports with outbound traffic that was denied, held or cut", needsBody: true,
		match: acceptedIf("sandbox.sample", func(b value) bool { return hasFlow(b, false) || b.at(6).uint() > 0 })},
	{name: listUnused, title: "Gaps in the numbers of gateways and sandbox nodes that also number the events they withdraw", notInV1: true},

	{name: listRestores, title: "Restores and recoveries", notInV1: true,
		explanation: "The ledger continued from an earlier state. Spending, votes, executions and revocations after the cutoff may have happened and are not in the log."},
	{name: listReapproved, title: "Requests approved after a restore reopened them", notInV1: true, needsBody: true,
		explanation: "The restore voided the earlier approvals. The request may already have run or been denied in the lost interval."},
	{name: listEarlySteps, title: "Approval steps that ended early", notInV1: true, needsBody: true,
		explanation: "No channel could reach the step's approvers, so the next step was asked before the timeout."},
	{name: listUnreviewed, title: "Break-glass approvals without a review", needsBody: true,
		explanation: "One person approved without the quorum, and the period has no review of it."},
	{name: listReviewed, title: "Break-glass approvals with a review, which may be adverse", needsBody: true,
		explanation: "One person approved without the quorum, and another reviewed it. A review does not mean that the approval was justified."},
	{name: "reviews", title: "Reviews of break-glass approvals and unknown results, which may be adverse", match: accepted("approval.review"),
		explanation: "A finding is erasable text outside the log. To read it, run creto approval evidence with the request's number, and verify that file."},
	{name: "unknown-results", title: "Approved actions with an unknown result", approvedOnly: true, match: accepted("system.approval.unknown"),
		explanation: "The agent claimed an approval and did not report a result in time."},
	{name: "erasures", title: "Erasures", match: accepted("identity.erase", "admin.erase.*"),
		explanation: "Names or other personal data were ordered to be erased. The entries and their proofs remain."},
	{name: listGaps, title: "Gaps in senders' sequence numbers",
		explanation: "A sender numbered events that the period lacks. They were lost, rejected without an entry, retried as duplicates, or committed just outside the period."},
	{name: "sandbox-gaps", title: "Gaps in sandbox records", match: accepted("system.sandbox.gap", "system.sandbox.node_lost"),
		explanation: "A node stopped reporting, so some usage and traffic may be unrecorded."},
	{name: listUnresolved, title: "Unresolved model calls", needsBody: true,
		explanation: "The call's usage was not known by the end of the period, and its maximum cost stayed held. This includes running calls, unless a later settlement is included.",
		inV1: func(l *list) {
			l.explanation = "The period has no final settlement of the call. This includes calls that were running when it ended."
		}},
	{name: listResolved, title: "Model calls resolved by hand", notInV1: true, extra: callColumns,
		explanation: "An administrator decided what the call cost. The amount is not the provider's report, and the reason is not verified."},
	{name: "refused-settlements", title: "Settlements of model calls that the ledger refused", notInV1: true,
		match: func(e *entry) bool {
			return e.refused() && e.is("inference.settle") && e.Assurance == verify.AssuranceGateway
		},
		explanation: "The call had been resolved by hand or was lost in a restore. The provider may have billed the cost shown, which this entry did not record."},
	{name: "pruned", title: "Pruning of older entries", match: accepted("system.pruned"),
		explanation: "Retention deleted entries. Their periods can no longer be exported."},
	{name: "missing-payloads", title: "Entries without their payload", match: (*entry).payloadMissing,
		explanation: "The export has the entry but not the event's content."},
	{name: "unknown-accountable", title: "Entries whose accountable identity is unknown", match: func(e *entry) bool { _, known := e.accountable(); return !known },
		explanation: "The pack lacks the entry's delegation or payload, or a refused event named a delegation that was not its own."},
	{name: "degraded-time", title: "Entries with degraded time", match: func(e *entry) bool { return hasDegradedTime(e) && !hasCarriedTime(e) },
		explanation: "The time had no certificate (carried) or an outdated one (stale), came from fewer than three clocks (single), or was contradicted by a time authority (tainted).",
		inV1: func(l *list) {
			l.match = hasDegradedTime
			l.explanation = "The time was not certified (carried, stale), came from fewer than three clocks (single), or was contradicted by a time authority (tainted)."
		}},
	{name: "voided", title: "Voided entries", match: func(e *entry) bool { return accepted("system.void")(e) || e.Outcome.Code == verify.OutcomeVoided },
		explanation: "An entry's signature was found to be invalid. The other figures still count that entry."},
	{name: "reused-keys", title: "Idempotency keys reused for a different event", match: accepted("system.conflict"),
		explanation: "A signer used one idempotency key for two different events. This is unrelated to refusals with the outcome conflict."},
	{name: "flagged", title: "Events accepted after their authority ended", match: outcome(verify.OutcomeAcceptedFlagged),
		explanation: "The event reported something that had already happened, so the ledger recorded it."},
}

func findList(name string) *list {
	return lists[slices.IndexFunc(lists, func(l *list) bool { return l.name == name })]
}

// list returns a list as the manifest's format defines it, or nil if the format lacks it.
func (m *Manifest) list(name string) *list {
	l := findList(name)
	switch {
	case m.v1() && l.notInV1, name == listOwners && !m.hasOwners():
		return nil
	case m.Format == formatV4:
		return l.inV4()
	case m.v1() && l.inV1 != nil:
		old := *l
		l.inV1(&old)
		return &old
	}
	return l
}

// Populations returns the names of the populations.
func Populations() []string {
	var names []string
	for _, l := range lists {
		if l.population {
			names = append(names, l.name)
		}
	}
	return names
}

// PopulationTitle describes a population that Populations returns.
func PopulationTitle(name string) string { return findList(name).title }
