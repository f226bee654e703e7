package oversight

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/kind"
)

// Operation is an approved action that the ledger does itself.
type Operation struct {
	Name       string
	Account    nhi.ID         // its resource
	Parameters map[string]any // see kind.ParseParameters
	Agent      nhi.ID         // who asked
	Request    uint64
}

// PerformRefusal says why an operation cannot be done.
type PerformRefusal struct {
	Outcome verify.OutcomeCode
	Hint    string
}

// Performer does operations that change the ledger, such as the raise of a quota: the claim of their approval is the deed.
type Performer interface {
	// Performs says whether an operation is one of them.
	Performs(operation string) bool
	// Perform is a pure function of its arguments. The claim's decision carries the writes.
	Perform(v ledger.View, at ledger.Stamp, op Operation) ([]ledger.Write, *PerformRefusal)
}

// performs says whether an operation is for the ledger to do.
func (o *Oversight) performs(v ledger.View, operation string) bool {
	return o.cfg.Performer != nil && v.Active() >= level.QuotaRaises && o.cfg.Performer.Performs(operation)
}

func nobodyDecides(operation string) string {
	return "no soft policy of the tenant's says who decides about " + operation
}

// perform does the action of a request, if that is for the ledger to do; own says so. A request that is opened is held against
// the same function, so that nobody is asked about what cannot be done.
func (o *Oversight) perform(v ledger.View, at ledger.Stamp, r *requestRow, id uint64) (writes []ledger.Write, own bool, refused *ledger.Decision) {
	if !o.performs(v, r.Action.Operation) {
		return nil, false, nil
	}
	no := func(code verify.OutcomeCode, hint string) ([]ledger.Write, bool, *ledger.Decision) {
		d := refuse(code, kind.Refusal{Reason: kind.ReasonOperation, Hint: hint})
		return nil, true, &d
	}
	// The chain of a link speaks for whoever made the link, and not for the tenant whose limits these are.
	if !slices.ContainsFunc(r.Policies, func(id string) bool { return !strings.HasPrefix(id, authz.LinkPolicy("")) }) {
		return no(verify.OutcomeUnauthorized, nobodyDecides(r.Action.Operation))
	}
	account, ok := ResourceAccount(r.Action.Resource)
	if !ok {
		return no(verify.OutcomeInvalid, "the resource of "+r.Action.Operation+" is not account:ID")
	}
	params, err := r.Action.Check()
	if err != nil {
		return no(verify.OutcomeInvalid, "the parameters break their rules")
	}
	writes, why := o.cfg.Performer.Perform(v, at, Operation{Name: r.Action.Operation, Account: account, Parameters: params, Agent: r.Agent, Request: id})
	if why != nil {
		return no(why.Outcome, why.Hint)
	}
	return writes, true, nil
}
