package accounting

import (
	"cmp"
	"time"

	"github.com/creto-systems/creto/gateway/calls"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Settlement ends a reserved call.
type Settlement struct {
	Caller Caller
	Body   *kind.CallSettleBody
	// Urgent means that it does not wait to share a commit with the next reservation.
	Urgent bool
	// Linger, if set, is how long it waits for that commit, in place of an estimate.
	Linger time.Duration
	// Answered, if set, is called once the ledger has answered. It must not block.
	Answered func()
}

// Settle spools a settlement and sends it in the background.
func (c *Client) Settle(s Settlement) {
	b, answered := s.Body, s.Answered
	if answered == nil {
		answered = func() {}
	}
	call := c.running.end(b.Call)
	if b.Unresolved {
		if b.RequestID = cmp.Or(b.RequestID, call.known.RequestID); len(b.Reported) == 0 {
			b.Reported = call.known.Reported
		}
	}
	body, err := b.Encode()
	if err != nil {
		c.config.Log.Error("cannot encode a settlement", "call", b.Call, "err", err)
		b = &kind.CallSettleBody{Call: b.Call, Reserved: b.Reserved, RequestID: call.known.RequestID, Unresolved: true, Reason: "the provider's usage cannot be recorded"}
		body, _ = b.Encode() // Note has checked the request ID
	}
	if b.Unresolved {
		c.config.Log.Warn("call is unresolved and stays held; see `creto inference calls`", "call", b.Call, "reason", b.Reason, "request_id", b.RequestID)
	}
	payload, seg, err := c.spoolSettlement(c.newEvent(s.Caller, kind.CallSettle, body), b.Call)
	if err != nil {
		c.config.Log.Error("cannot encode a settlement", "call", b.Call, "err", err)
		answered()
		return
	}
	if seg == nil {
		seg = call.segment // its note stays until the ledger has the settlement
	} else {
		c.config.Spool.done(call.segment)
	}
	linger := minLinger
	// The check by thread reads a conversation's settlement on the next call, and a retry needs the
	// smaller hold. Other tool calls are matched by their IDs, in any order.
	if !s.Urgent && b.Conversation == (nhi.Digest{}) && !b.Unresolved {
		linger = max(minLinger, cmp.Or(s.Linger, c.traffic.linger(time.Now())))
	}
	c.sendSettlement(b, payload, seg, linger, answered)
}

// spoolSettlement numbers a settlement and spools it in one step, so that a crash leaves no gap.
func (c *Client) spoolSettlement(ev *nhi.Event, call uint64) (payload []byte, seg *segment, err error) {
	c.numbering.Lock()
	defer c.numbering.Unlock()
	ev.Seq.N = c.settlements + 1
	if payload, err = ev.Encode(); err != nil {
		return nil, nil, err
	}
	c.settlements++
	if seg, err = c.config.Spool.add(payload); err != nil {
		c.config.Log.Error("cannot spool a settlement; a crash would leave its call unresolved", "call", call, "err", err)
	}
	return payload, seg, nil
}

// lostCall is the log message for a settlement whose reservation the ledger no longer has.
const lostCall = "a restore or recovery lost this call; the provider may bill a cost that the ledger and its budgets lack"

// logUnrecorded logs a settlement that the ledger will never record.
func (c *Client) logUnrecorded(message string, b *kind.CallSettleBody) {
	var cost any = money.Amount(b.Cost)
	if b.Unresolved {
		cost = "unknown"
	}
	c.config.Log.Error(message, "call", b.Call, "cost", cost, "model", b.Dims[kind.DimModel], "request_id", b.RequestID)
}

// whyNotOpen explains a settlement for which the ledger has no open call.
func whyNotOpen(b *kind.CallSettleBody, r *creto.Result) string {
	switch why := refusal.Decode(kind.CallSettle, r.Outcome, r.Detail); {
	case r.Index != 0 && r.Index <= b.Call, why.Meter != nil && why.Meter.Hint == calls.HintLost:
		return lostCall
	case b.Reserved != 0:
		return "call was resolved by hand before its settlement arrived; the ledger has the resolution's cost instead of this one"
	}
	return "call was resolved by hand, or lost in a restore, before its settlement arrived; the ledger lacks this cost"
}

// sendSettlement submits a settlement. seg is released once the ledger has decided it, and can be nil.
func (c *Client) sendSettlement(b *kind.CallSettleBody, payload []byte, seg *segment, linger time.Duration, answered func()) {
	settled := c.pending.Add()
	c.unsettled.Add(1)
	c.batcher.submit(&submission{payload: payload, done: func(r *creto.Result) {
		defer c.unsettled.Add(-1)
		defer answered()
		defer settled()
		switch {
		case r.State == creto.StateInvalid:
			c.config.Log.Error("the ledger rejected a settlement; the next start sends it again", "call", b.Call, "err", r.Err())
			return
		case r.State == creto.StateDuplicate:
		case r.Outcome == verify.OutcomeNotFound:
			c.logUnrecorded(whyNotOpen(b, r), b)
		case r.Err() != nil:
			c.config.Log.Error("the ledger refused a settlement", "call", b.Call, "cost", money.Amount(b.Cost), "err", r.Err())
		case len(r.Detail) > 0:
			if o, err := kind.DecodeCallOverrun(r.Detail); err == nil {
				c.config.Log.Error("call exceeded its reservation", "call", b.Call, "cost", money.Amount(b.Cost),
					"reserved", money.Amount(o.MaxCost), "deployment_disabled", o.Disabled)
			}
		}
		c.config.Spool.done(seg)
		c.WakeWaiter()
	}}, linger)
}
