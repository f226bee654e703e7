// Package spares finds the spare reservations of model calls that later events have outdated.
package spares

import (
	"bytes"
	"slices"
	"strings"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/setuprun"
	"github.com/creto-systems/creto/gateway/calls"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/gap"
)

// maxEvents bounds the work of one search. Beyond it, all spares count as outdated.
const maxEvents = 20_000

// harmless has the frequent kinds that cannot stop a model call, unless they raise an epoch. A name
// that ends in a dot is a prefix. A kind that is neither here nor in narrow outdates all earlier
// spares, which only costs a commit.
var harmless = []string{
	"inference.", "usage", "usage.", "quota.reserve", "quota.settle", "quota.close", "approval.", "message.", "outbox.",
	"budget.request", "token.create", "workload.exchange", access.SubAgent, access.Job, gap.Kind, setuprun.Kind, control.StatementKind,
	control.StatementKindV2, setuprun.OperatorKind, setuprun.EmergencyKind,
	access.Profile, access.SCIMGroup, access.RoleToken, access.AcceptAgent, access.Connect, access.RotateTokens, access.Disconnect,
	"approver.session", "approver.signout", "approver.away", "approver.invite", "approver.enroll", "approver.passkey.revoke",
	access.SenderToken, control.KindRead, "change.", "system.change.",
	"sandbox.sample", "sandbox.usage", "supervision.tools",
	"system.approval.", "system.inference.", "system.lease.", "system.message.", "system.quota.threshold",
}

// Changes is the effect of a range of events on spare reservations.
type Changes struct {
	view     ledger.View
	now      int64
	before   uint64          // every spare with a lower ID is outdated
	refusals []*kind.Refusal // of requests that holds have blocked
	// signedIn has the accounts whose budgets a new token can have changed. That happens all the time,
	// so it is matched without reading anything about a spare.
	signedIn []nhi.ID
	targets  *targets // nil if there are none
}

// ChangesSince reads a tenant's events from an index on. If it cannot, all spares are outdated.
func ChangesSince(snap *ledger.Snapshot, v ledger.View, from uint64) *Changes {
	c, end := &Changes{view: v, now: snap.Time()}, v.NextIndex()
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
		return leaf.Outcome.Code == verify.OutcomeQuotaExhausted || narrow[leaf.Kind] != nil
	}
	// A leaf has the epochs from before its event, so the next leaf shows what it raised.
	var last *verify.Leaf
	var lastPayload []byte
	finishLast := func(after verify.Epochs) {
		if last != nil && !c.addTarget(last, lastPayload, after) {
			c.before = max(c.before, last.Index+1)
		}
	}
	err := snap.Walk(v.Tenant().Slot, from, end, needsDetail, func(leaf *verify.Leaf, payload, detail []byte) error {
		finishLast(leaf.Epochs)
		last, lastPayload = leaf, bytes.Clone(payload)
		if !c.add(leaf, detail) {
			c.before = leaf.Index + 1
		}
		return nil
	})
	finishLast(v.Epochs())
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
		c.signedIn = append(c.signedIn, issued.Account)
		return err == nil
	}
	return narrow[leaf.Kind] != nil || slices.ContainsFunc(harmless, func(name string) bool {
		return leaf.Kind == name || strings.HasSuffix(name, ".") && strings.HasPrefix(leaf.Kind, name)
	})
}

// addTarget records whom an event changed, given the epochs after it. It reports false if that
// can be anybody.
func (c *Changes) addTarget(leaf *verify.Leaf, payload []byte, after verify.Epochs) bool {
	raised, add := leaf.Epochs != after, narrow[leaf.Kind]
	if add == nil || !leaf.Outcome.Code.Accepted() || leaf.Kind == access.Token && !raised {
		return !raised
	}
	body := payload
	if leaf.Cause == nil {
		event, err := nhi.DecodeEvent(payload)
		if err != nil {
			return false
		}
		body = event.Body
	}
	if c.targets == nil {
		c.targets = newTargets(c.view)
	}
	c.targets.index = leaf.Index
	return add(c.targets, body) && leaf.Epochs.Policy == after.Policy
}

// Any reports whether the changes can affect a spare.
func (c *Changes) Any() bool {
	return c.before > 0 || c.targets != nil || len(c.signedIn)+len(c.refusals) > 0
}

// Affect reports whether a call is a spare that its gateway must stop using.
func (c *Changes) Affect(id uint64, call *calls.Call) bool {
	if call.Reservation.Spare == 0 || call.Unresolved {
		return false
	}
	if id < c.before || slices.Contains(c.signedIn, call.Account) || c.targets != nil && c.targets.affect(id, call, c.now) {
		return true
	}
	return slices.ContainsFunc(c.refusals, func(r *kind.Refusal) bool {
		return call.Hold.Holds(r.Account, r.Link, r.Meter, r.Period, c.now)
	})
}
