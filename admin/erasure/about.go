package erasure

import (
	"bytes"
	"math"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/setuprun"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/kind"
)

// event is a leaf and the body of its event, which the ledger may have refused.
type event struct {
	ledger.Recorded
	body []byte
}

// test reports whether an event's addenda are about a subject.
type test func(s *subject, e event) bool

// withBody is false for a body that is not a T.
func withBody[T any](isAbout func(s *subject, e event, b *T) bool) test {
	return func(s *subject, e event) bool {
		b := new(T)
		return canon.Unmarshal(e.body, b) == nil && isAbout(s, e, b)
	}
}

// field is for addenda about the ID in one field of the body.
func field[T any](id func(b *T) nhi.ID) test {
	return withBody(func(s *subject, _ event, b *T) bool { return s.has[id(b)] })
}

// aboutCompany is for settings and records that outlast the admin who made them.
func aboutCompany(*subject, event) bool { return false }

// aboutNamed is for an addendum that a signer has attached to a kind that needs none.
func aboutNamed(s *subject, e event) bool {
	return slices.ContainsFunc(s.members, func(id nhi.ID) bool { return bytes.Contains(e.body, id[:]) })
}

// aboutWork is for what an agent does. That is about the agent, the account that it charges and the
// person for whom it acts. Work for a customer is not about that person.
func aboutWork(s *subject, e event) bool {
	if s.has[e.Agent] || aboutUsage(s, e) {
		return true
	}
	return !e.Link.IsZero() && s.has[s.actsFor(e.Link)] && !s.isCustomerAccount(e.Account)
}

// aboutUncheckedCall is aboutWork for a call that a node has recorded for its agent.
func aboutUncheckedCall(s *subject, _ event, b *control.UncheckedBody) bool {
	account, _ := nhi.ParseID(strings.TrimPrefix(b.Action.Resource, "account:"))
	return s.hasAny(b.Action.Agent, account) || s.has[b.Person] && !s.isWorkload(b.Action.Agent) && !s.isCustomerAccount(account)
}

// aboutUsage is for the account that is charged, because one sender reports for many.
func aboutUsage(s *subject, e event) bool {
	account, err := meter.ChargedTo(s.view, e.Leaf, e.Detail)
	return err == nil && s.has[account]
}

func aboutExternalUsage(s *subject, e event, b *meterkind.ExternalUsageBody) bool {
	if payer, ok := customer.OwnerOf(s.view, b.External, e.Index); ok {
		return s.hasAny(payer.Customer, payer.Account)
	}
	return e.Outcome.Code.Accepted() && aboutUsage(s, e)
}

func aboutSubscription(s *subject, id nhi.ID) bool {
	terms, _, ok := customer.InForce(s.view, id, versions.Latest, math.MaxInt64)
	return ok && s.hasAny(terms.Customer, terms.Account)
}

// aboutEarlierWork is for a text or an output that belongs to the event at an index.
func aboutEarlierWork(s *subject, index uint64) bool {
	e, ok := s.load(index)
	if ok && e.Kind == kind.BudgetRequest {
		return aboutBudgetRequest(s, e)
	}
	return ok && aboutWork(s, e)
}

func aboutBudgetRequest(s *subject, e event) bool {
	var b kind.BudgetRequestBody
	return canon.Unmarshal(e.body, &b) == nil && s.has[b.Human]
}

// aboutDecision leaves a reason that also explains another subject's request.
func aboutDecision(s *subject, _ event, b *kind.DecideBody) bool {
	return !slices.ContainsFunc(b.Ballots, func(ballot kind.Ballot) bool { return !aboutEarlierWork(s, ballot.Request) })
}

// aboutCIUsers leaves the map that a workload uses, because it identifies other people too.
// subject.Check refuses the erasure while that names the person.
func aboutCIUsers(s *subject, e event, b *workload.StartersBody) bool {
	_, bound := workload.Get(s.view, b.Name)
	inUse := bound && workload.GetStarters(s.view, b.Name).Index == e.Index
	return s.hasAny(b.People...) && !inUse
}

// aboutSetupRun takes the records that a later run has replaced. Each can name any person of the
// set-up file, and nothing reads it any more. Earlier levels cannot find them.
func aboutSetupRun(s *subject, e event) bool {
	return s.class == people && s.view.Active() >= level.ErasureBySubject && e.Index < setuprun.Last(s.view)
}
