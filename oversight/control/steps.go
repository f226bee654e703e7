package control

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/nhi"
)

// The types of a State that level 9 adds. They are about the link's event, and replace no earlier state.
const (
	BudgetState = "budget" // it removed or raised a team's budget
	StepState   = "step"   // it is a step of a change request
)

// The keys of a BudgetState's Values. Each value is a budget in words.
const (
	BudgetBefore = "before"
	BudgetAfter  = "after" // absent if the budget was removed
	BudgetKept   = "kept"  // after a removal, the account's budgets on the same meter for other periods
)

// RemovesBudget reports whether a state is the removal of a budget.
func (s *State) RemovesBudget() bool { return s.Type == BudgetState && s.Values[BudgetAfter] == "" }

func (c *Coverage) describeBudget(s *State) {
	if s.RemovesBudget() {
		var kept string
		if text := s.Values[BudgetKept]; text != "" {
			kept = ", leaving " + text
		}
		c.change.add("", "removed the budget of %s, which was %s%s", c.name(s.Subject), s.Values[BudgetBefore], kept)
	} else {
		c.change.add("", "raised the budget of %s from %s to %s", c.name(s.Subject), s.Values[BudgetBefore], s.Values[BudgetAfter])
	}
}

// stepPhrases describe the steps that have no row of their own and no entry in protectedPhrases.
// SUBJECT and NAME stand for those fields of the StepState.
var stepPhrases = map[string]string{
	"admin.archive.loss":      "recorded a loss in the archive",
	"admin.hold.set":          "set a legal hold",
	"admin.read_token.add":    "added a read token",
	"admin.read_token.remove": "removed a read token",
	"approval.cancel":         "cancelled an approval request",
	"book.activate":           "activated a price book",
	"book.mark":               "marked a price book",
	"book.propose":            "proposed a price book",
	"book.reject":             "rejected or withdrew a proposed price book",
	"book.store":              "stored a price book",
	"channel.test":            "sent a test message",
	"customer.assign":         "assigned a subscription",
	"customer.set":            "set a customer's details",
	"customer.terms":          "set a customer's terms",
	"delegation.guard":        "stored the rules of a delegation",
	"delegation.revoke":       "revoked a delegation",
	"fund.close":              "closed a prepaid fund",
	"fund.open":               "opened a prepaid fund",
	"fund.topup":              "topped up a prepaid fund",
	"identity.suspend":        "suspended SUBJECT",
	"inference.reconcile":     "reconciled model calls with a provider's bill",
	"inference.resolve":       "resolved a model call",
	"invoice.collect":         "sent an invoice for collection",
	"invoice.credit":          "credited an invoice",
	"invoice.dispute":         "recorded a dispute of an invoice",
	"invoice.issue":           "issued an invoice",
	"invoice.pay":             "recorded a payment",
	"invoice.void":            "voided an invoice",
	"meter.define":            "defined a meter",
	"meter.retire":            "retired a meter",
	"plan.set":                "set a plan",
	"quota.account":           "created the account SUBJECT",
	"quota.account.close":     "closed an account",
	"quota.correct":           "corrected the usage of a quota",
	"quota.grant":             "granted a credit",
	"quota.raise":             "raised a limit of SUBJECT by NAME",
	"quota.release":           "released a reservation",
	"quota.renumber":          "started a new range of lease IDs",
	"quota.set":               "set a limit of SUBJECT to NAME",
	"quota.share":             "set a share of a limit of SUBJECT",
	"quota.writeoff":          "wrote off a reservation",
	"restore.coverage":        "recorded which usage a restore has recovered",
	"restore.number":          "recorded an invoice number that a restore lost",
	"restore.usage":           "recorded usage that a restore lost",
	"sandbox.template.budget": "set the budget of a sandbox template",
	"sandbox.template.remove": "removed a sandbox template",
	"setup.two_admins":        "set whether the rule of two admins starts",
	"stripe.cancel":           "cancelled a transfer to Stripe",
	"stripe.customer":         "linked a customer to Stripe",
	"stripe.payer":            "set a payer at Stripe",
	"stripe.resolve":          "resolved a transfer to Stripe",
	"stripe.set":              "set the connection to Stripe",
	"subscription.cancel":     "cancelled a subscription",
	"subscription.pause":      "paused a subscription",
	"subscription.resume":     "resumed a subscription",
	"subscription.set":        "set a subscription",
	"token.revoke":            "revoked a token",
	"upstream.remove":         "removed NAME",
	"usage.import":            "imported usage",
	"usage.reverse":           "reversed usage",
}

// StepText describes an event of a kind that has no row of its own, given its StepState.
func StepText(kindName string, s *State, name func(nhi.ID) string) string {
	phrase := cmp.Or(stepPhrases[kindName], protectedPhrases[kindName], "signed an event of the kind "+kindName)
	return strings.NewReplacer("SUBJECT", cmp.Or(name(s.Subject), "an identity"), "NAME", s.Name).Replace(phrase)
}

// MoreStepsText stands for the steps of a kind that follow a request's listed ones.
func MoreStepsText(kindName string) string {
	return fmt.Sprintf("made more changes of the kind %s", kindName)
}
