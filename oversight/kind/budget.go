package kind

import (
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/nhi"
)

// The kinds of budget requests. They need feature level 5.
const (
	BudgetRequest = "budget.request"
	SetManagers   = "team.managers"

	// Closed ends a budget request. Its body is a Resolution whose state is StateExecuted, StateFailed
	// if the budget could no longer be raised, or StateCancelled if a new request replaced it.
	Closed = "system.approval.closed"
)

// MaxManagers is the most managers of one team, and the most admins that a budget request asks.
const MaxManagers = 32

// ManagersChain names the built-in chain of budget requests.
const ManagersChain = "managers"

// AskManagers returns the chain of a budget request. It asks the admins after a day, or at once if
// there are no managers. It accepts a console session but not a login, which an agent could use.
func AskManagers(managers, admins []nhi.ID) Chain {
	const day = int64(24 * time.Hour)
	return Chain{Name: ManagersChain, MinAssurance: AssuranceSession, Steps: []Step{
		{Eligible: append([]nhi.ID{}, managers...), Approve: 1, Deny: 1, Timeout: day},
		{Eligible: append([]nhi.ID{}, admins...), Approve: 1, Deny: 1, Timeout: 6 * day},
	}}
}

// BudgetRaise is a temporary increase of one budget.
type BudgetRaise struct {
	Account nhi.ID `cbor:"1,keyasint"`
	Meter   string `cbor:"2,keyasint"`
	Period  string `cbor:"3,keyasint"` // the name of a meter/kind.Period
	By      int64  `cbor:"4,keyasint"` // in the meter's units
	Until   int64  `cbor:"5,keyasint"` // ns, in whole seconds
}

// Action returns what the approvers of a person's request vote on.
func (b *BudgetRaise) Action(human nhi.ID) *Action {
	return &Action{
		Operation: "quota.raise", Resource: "account:" + b.Account.String(), Agent: human,
		Parameters: fmt.Appendf(nil, `{"by":%d,"meter":"%s","period":"%s","until":%d}`, b.By, b.Meter, b.Period, b.Until/int64(time.Second)),
	}
}

// BudgetRequestBody opens an approval request for a person who wants a higher budget. A node signs
// it, and vouches for the person. Approval raises the budget, so nobody claims it.
type BudgetRequestBody struct {
	Human  nhi.ID      `cbor:"1,keyasint"`
	Login  bool        `cbor:"2,keyasint,omitzero"` // the person used a login instead of the console
	Raise  BudgetRaise `cbor:"3,keyasint"`
	Reason nhi.Digest  `cbor:"4,keyasint,omitzero"` // addendum
	// Admins are the tenant admins, ascending. The ledger has no index of roles, so it only checks them.
	Admins []nhi.ID `cbor:"5,keyasint,omitempty"`
}

// Kind implements Body.
func (*BudgetRequestBody) Kind() string { return BudgetRequest }

func (b *BudgetRequestBody) check() error {
	r := &b.Raise
	switch {
	case b.Human.IsZero() || r.Account.IsZero():
		return invalid("request", "lacks the person or the account")
	case !validName(r.Meter) || !validName(r.Period):
		return invalid("budget", "has an invalid meter or period")
	case r.By <= 0 || r.By >= 1<<53:
		return invalid("amount", "is not between 1 and 2^53-1 units")
	case r.Until <= 0 || r.Until%int64(time.Second) != 0:
		return invalid("until", "is not a time in whole seconds")
	}
	return checkPeople("admins", b.Admins)
}

// ManagersBody replaces the managers of an account. They decide the budget requests of the accounts
// below it. A tenant admin signs it.
type ManagersBody struct {
	Account  nhi.ID   `cbor:"1,keyasint"`
	Managers []nhi.ID `cbor:"2,keyasint,omitempty"` // ascending
}

// Kind implements Body.
func (*ManagersBody) Kind() string { return SetManagers }

// Encode checks the body and returns its canonical encoding.
func (b *ManagersBody) Encode() ([]byte, error) { return EncodeBody(b) }

func (b *ManagersBody) check() error {
	if b.Account.IsZero() {
		return invalid("account", "is missing")
	}
	return checkPeople("managers", b.Managers)
}

func checkPeople(field string, ids []nhi.ID) error {
	if len(ids) > MaxManagers || !slices.Equal(ids, Union(ids, nil)) {
		return invalid(field, fmt.Sprintf("must be sorted, unique and at most %d", MaxManagers))
	}
	return nil
}
