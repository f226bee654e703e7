// Package spares finds the spare reservations of model calls that later events have outdated.
package spares

import (
	"slices"
	"strings"

	access "github.com/creto-systems/creto/internal/access/kind"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/inference"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// maxEvents bounds the work of one search. Beyond it, all spares count as outdated.
const maxEvents = 20_000

// harmless has the frequent kinds that cannot stop a model call, unless they raise an epoch. A name
// that ends in a dot is a prefix. Any other kind outdates all earlier spares, which only costs a commit.
var harmless = []string{
	"inference.", "usage", "usage.", "quota.reserve", "quota.settle", "quota.close", "approval.", "message.", "outbox.",
	"access.person", "access.token", "approver.session", "budget.request", "token.create", "workload.exchange", "sandbox.sample", "sandbox.usage",
	"system.approval.", "system.inference.", "system.lease.", "system.message.", "system.quota.threshold",
}

// Changes is the effect of a range of events on spare reservations.
type Changes struct {
	before   uint64          // every spare with a lower ID is outdated
	accounts []nhi.ID        // whose budgets a sign-in can have changed
	refusals []*kind.Refusal // of requests that holds have blocked
	now      int64
}

// ChangesSince reads a tenant's events from an index on. If it cannot, all spares are outdated.
func ChangesSince(snap *ledger.Snapshot, v ledger.View, from uint64) *Changes {
	c, end := &Changes{now: snap.Time()}, v.NextIndex()
	if from == 0 || from > end || end-from > maxEvents {
		c.before = end
	}
	if c.before > 0 || from == end {
		return c
	}
	if archive, err := snap.ArchiveStatus(v.Tenant().Slot); err != nil || from < archive.EvictedTo {
		c.before = end // a call must not wait for the bucket
		return c
	}
	needsDetail := func(leaf *verify.Leaf) bool {
		return leaf.Outcome.Code == verify.OutcomeQuotaExhausted || leaf.Kind == access.Token
	}
	epochs := v.Epochs()
	err := snap.Walk(v.Tenant().Slot, from, end, needsDetail, func(leaf *verify.Leaf, _, detail []byte) error {
		if leaf.Epochs != epochs || !c.add(leaf, detail) {
			c.before = leaf.Index + 1
		}
		return nil
	})
	if err != nil {
		c.before = end
	}
	return c
}

// add reports false if the event's effect cannot be narrowed down.
func (c *Changes) add(leaf *verify.Leaf, detail []byte) bool {
	switch {
	case leaf.Outcome.Code == verify.OutcomeQuotaExhausted:
		// Without the limit's room for the request itself, releasing holds cannot help.
		if r, err := kind.DecodeRefusal(detail); err == nil && r.Want-min(r.Want, r.Remaining) <= r.Open {
			c.refusals = append(c.refusals, r)
		}
		return true
	case !leaf.Outcome.Code.Accepted():
		return true
	case leaf.Kind == kind.CallSettle: // its detail means an overrun, which disables a deployment
		return leaf.Outcome.Detail == nhi.Digest{}
	case leaf.Kind == access.Token:
		var issued access.Issued
		err := canon.Unmarshal(detail, &issued)
		c.accounts = append(c.accounts, issued.Account)
		return err == nil
	}
	return slices.ContainsFunc(harmless, func(name string) bool {
		return leaf.Kind == name || strings.HasSuffix(name, ".") && strings.HasPrefix(leaf.Kind, name)
	})
}

// Any reports whether the changes can affect a spare.
func (c *Changes) Any() bool { return c.before > 0 || len(c.accounts)+len(c.refusals) > 0 }

// Affect reports whether a call is a spare that its gateway must stop using.
func (c *Changes) Affect(id uint64, call *inference.Call) bool {
	if call.Reservation.Spare == 0 || call.Unresolved {
		return false
	}
	return id < c.before || slices.Contains(c.accounts, call.Account) || slices.ContainsFunc(c.refusals, func(r *kind.Refusal) bool {
		return call.Hold.Holds(r.Account, r.Link, r.Meter, r.Period, c.now)
	})
}
