// Package blocked decides whether a refusal by a budget or quota still stops somebody's work. The
// console and the mail about blocked people share these rules.
//
// A limit rarely reaches 100%: it refuses the first call that does not fit, and keeps the rest.
package blocked

import (
	"errors"

	"github.com/creto-systems/creto/gateway/retryid"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
)

// crumbs is the inverse of the share of a limit that only small calls can still use.
const crumbs = 20

// Still reports whether c is the limit that refused a call, and blocks it at a time in ns. It stops
// blocking when it resets or has room for the call. It also stops once it has granted another call,
// unless almost nothing is left: one oversized call does not block a person whose others run.
func Still(c *meter.Counter, r *kind.Refusal, now int64) bool {
	same := c.Account == r.Account && c.Link == r.Link && c.Meter == r.Meter && c.Quota.Period == r.Period
	hasReset := !r.Period.Rolling() && r.ResetsAt != 0 && now >= r.ResetsAt
	if !same || hasReset || c.Quota.Mode != kind.Block || c.Remaining >= max(r.Want, 1) {
		return false
	}
	grantedSince := c.Remaining < r.Remaining
	return !grantedSince || c.Remaining <= c.Limit/crumbs
}

// ByCustomerLimit reports whether the limit of a workload's customer refused. That is the normal end
// of the customer's plan, and does not block the workload's owner.
func ByCustomerLimit(v ledger.View, r *kind.Refusal) bool {
	account, ok := meter.LookupAccount(v, r.Account)
	return ok && account.Type == subaccount.AccountType
}

// IsReservation reports whether a leaf is a gateway's attempt to reserve a model call.
func IsReservation(leaf *verify.Leaf) bool {
	return leaf.Kind == kind.CallReserve && leaf.Assurance == verify.AssuranceGateway
}

// NextAttempt returns the reservation with which a gateway retried a refused one, or nil.
func NextAttempt(log *ledger.Snapshot, refused *verify.Leaf) (*verify.Leaf, error) {
	if !IsReservation(refused) {
		return nil, nil
	}
	retry, err := log.Request(refused.Slot, refused.Agent, retryid.Next(refused.ID))
	if errors.Is(err, ledger.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	// The agent can give this ID to an event of its own.
	e, err := log.Event(refused.Slot, retry.Index)
	if err != nil || !IsReservation(e.Leaf) {
		return nil, err
	}
	return e.Leaf, nil
}
