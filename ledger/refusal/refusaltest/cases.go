// Package refusaltest has one table of refused results for the tests of every API that explains them.
package refusaltest

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/update"
	"github.com/creto-systems/creto/ledger/verify"
	messaging "github.com/creto-systems/creto/messaging/kind"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	sandbox "github.com/creto-systems/creto/sandbox/kind"
)

// Case is a refused event.
type Case struct {
	Name    string
	Cause   refusal.Cause
	Kind    string // in Cases, empty if events of any kind can get the refusal
	Outcome verify.OutcomeCode
	Detail  []byte
}

// Result returns the case as a node reports it.
func (c Case) Result() *cretov1.Result {
	return &cretov1.Result{State: cretov1.Result_STATE_SEQUENCED, Outcome: c.Outcome.String(), OutcomeCode: uint32(c.Outcome), Detail: c.Detail}
}

const resetsAt = 1767225600e9 // 2026-01-01T00:00:00Z

// Cases has a refusal for every cause and every type of detail.
var Cases = []Case{
	{"kill switch", refusal.KillSwitch, "", verify.OutcomeDenied, policies(oversight.KillSwitchPolicy)},
	{"kill switch of a claim", refusal.KillSwitch, oversight.Claim, verify.OutcomeFrozen, canon.MustMarshal(oversight.Refusal{
		Reason: oversight.ReasonStopped, Index: 7, Hint: "a kill switch stops this agent; the person who set it or a tenant admin can clear it",
	})},

	{"forbidding policies", refusal.Policy, "", verify.OutcomeDenied, policies("night", "weekend")},
	{"no permitting policy", refusal.Policy, "", verify.OutcomeDenied, policies()},
	{"soft policy", refusal.Policy, "", verify.OutcomeNeedsApproval, canon.MustMarshal(ledger.PolicyRefusal{Chains: []string{"finance"}, Policies: []string{"large"}})},
	{"forbidden request", refusal.Policy, oversight.Request, verify.OutcomeDenied, canon.MustMarshal(oversight.Refusal{
		Reason: oversight.ReasonNotEligible, Hint: "the policy forbids this action, and no approval can help",
	})},

	{"outside the scope", refusal.Delegation, "", verify.OutcomeUnauthorized, rule(registry.CodeDenied, new(1))},
	{"expired delegation", refusal.Delegation, "", verify.OutcomeExpired, rule(registry.CodeExpired, new(0))},
	{"revoked token", refusal.Delegation, "", verify.OutcomeRevoked, rule(registry.CodeTokenRevoked, nil)},
	{"action outside the scope", refusal.Delegation, oversight.Claim, verify.OutcomeUnauthorized, canon.MustMarshal(oversight.Refusal{
		Reason: oversight.ReasonScope, Hint: "the delegation chain does not cover the action",
	})},

	{"quota", refusal.Quota, "", verify.OutcomeQuotaExhausted, canon.MustMarshal(meter.Refusal{
		Account: nhi.ID{1}, Meter: "tokens", Limit: 5, Charged: 3, Remaining: 2, Want: 3, Period: meter.Month, ResetsAt: resetsAt,
		Hint: "ask who administers the account for a higher limit (quota.set)",
	})},
	{"budget of a delegation", refusal.Quota, "", verify.OutcomeQuotaExhausted, canon.MustMarshal(meter.Refusal{
		Link: nhi.LinkID{2}, Meter: meter.MoneyMeter("EUR"), Limit: 2e9, Charged: 15e8, Remaining: 5e8, Want: 1e9, Period: meter.Total,
		Hint: "ask the link's issuer for a link with a larger budget",
	})},
	{"budget below one cent", refusal.Quota, "", verify.OutcomeQuotaExhausted, canon.MustMarshal(meter.Refusal{
		Account: nhi.ID{1}, Meter: meter.MoneyMeter("USD"), Limit: 1e6, Charged: 1e6, Want: 15e5, Period: meter.Day, ResetsAt: resetsAt,
		Hint: "ask who administers the account for a higher limit (quota.set)",
	})},

	{"meter rule", refusal.Domain, "", verify.OutcomeNotFound, canon.MustMarshal(meter.Refusal{Hint: "the account does not exist"})},
	{"uncertified time", refusal.Domain, "", verify.OutcomeTimeQuality, canon.MustMarshal(ledger.TimeQualityDetail{
		Hint: "consensus time is not certified at the moment: try again with a new id",
	})},
	{"no detail", refusal.Domain, "", verify.OutcomeConflict, nil},
	{"unreadable detail", refusal.Domain, "", verify.OutcomeLimit, []byte{0xff}},
	{"time zone", refusal.Domain, meter.Set, verify.OutcomeNotFound, canon.MustMarshal(meter.Refusal{
		Hint: "the system log has no rules for the tenant's time zone: an admin sets them with admin.tz",
	})},
	{"claim before approval", refusal.Domain, oversight.Claim, verify.OutcomeNeedsApproval, canon.MustMarshal(oversight.Refusal{
		Reason: oversight.ReasonNotApproved, State: oversight.StatePending, Hint: "it has not been approved yet",
	})},
	{"ended request", refusal.Domain, oversight.Claim, verify.OutcomeClosed, canon.MustMarshal(oversight.Refusal{Reason: oversight.ReasonOver, State: oversight.StateDenied})},
	{"unknown request", refusal.Domain, oversight.Claim, verify.OutcomeNotFound, canon.MustMarshal(oversight.Refusal{Reason: oversight.ReasonNoRequest})},
	{"already stopped", refusal.Domain, oversight.Stop, verify.OutcomeExists, canon.MustMarshal(oversight.Refusal{
		Reason: oversight.ReasonStopped, Index: 7, Hint: "the agent is already stopped",
	})},
	{"not allowed to stop", refusal.Domain, oversight.Stop, verify.OutcomeUnauthorized, canon.MustMarshal(oversight.Refusal{
		Reason: oversight.ReasonNotSigner, Hint: "approvers can stop an agent and clear their own switch; anything else requires the tenant-admin or security role",
	})},
	{"unknown template", refusal.Domain, sandbox.Create, verify.OutcomeNotFound, sandboxRule(`sandbox template "go" does not exist`)},
	{"too many sandboxes", refusal.Domain, sandbox.Create, verify.OutcomeLimit, sandboxRule("too many sandboxes are waiting")},
	{"isolation", refusal.Domain, sandbox.Create, verify.OutcomeUnsupported, sandboxRule("no node has this isolation")},
	{"unknown sandbox", refusal.Domain, sandbox.Extend, verify.OutcomeNotFound, sandboxRule("the sandbox does not exist")},
	{"ended sandbox", refusal.Domain, sandbox.Extend, verify.OutcomeClosed, sandboxRule("the sandbox has ended")},
	{"invalid extension", refusal.Domain, sandbox.Extend, verify.OutcomeInvalid, sandboxRule("the timeout is too long")},
	{"full mailbox", refusal.Domain, messaging.Send, verify.OutcomeLimit, canon.MustMarshal(messaging.Refusal{Reason: messaging.ReasonMailboxFull})},
	{"channel rule", refusal.Domain, outbox.KindSet, verify.OutcomeLimit, canon.MustMarshal(outbox.Refusal{Message: "the tenant has too many channels"})},
	{"outbox rule", refusal.Domain, outbox.KindTake, verify.OutcomeNotFound, canon.MustMarshal(outbox.Refusal{Message: "the message is not in the outbox"})},
	{"legal hold", refusal.Domain, registry.KindErase, verify.OutcomeFrozen, canon.MustMarshal(ledger.HoldRefusal{Hold: nhi.ID{3}, Index: 9})},
	{"retention floor", refusal.Domain, ledger.KindRetentionSet, verify.OutcomeLimit, canon.MustMarshal(ledger.FloorRefusal{Class: 1, Floor: 30})},
	{"registry rule", refusal.Domain, registry.KindErase, verify.OutcomeNotFound, rule(registry.CodeUnknownIdentity, nil)},
	{"update rule", refusal.Domain, update.KindAccept, verify.OutcomeConflict, canon.MustMarshal(update.Refusal{Reason: update.ReasonNotNewer, Version: "v1.2.3"})},
}

func policies(names ...string) []byte {
	return canon.MustMarshal(ledger.PolicyRefusal{Policies: names})
}

func rule(code registry.Code, hop *int) []byte {
	return canon.MustMarshal(registry.Refusal{Code: code, Name: code.String(), Hop: hop})
}

func sandboxRule(hint string) []byte { return canon.MustMarshal(sandbox.Refusal{Hint: hint}) }
