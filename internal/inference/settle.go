package inference

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/internal/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	calls "github.com/creto-systems/creto/meter/inference"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// settleMargin is the time between a call's timeout and its deadline in the ledger.
const settleMargin = 30 * time.Second

// settle spools a settlement and sends it in the background.
func (g *Gateway) settle(by attribution, b *kind.CallSettleBody) {
	g.settleThen(by, b, true, func() {})
}

// settleThen is settle with a function to call once the ledger has answered. It must not block.
// An urgent settlement does not wait for the next reservation.
func (g *Gateway) settleThen(by attribution, b *kind.CallSettleBody, urgent bool, answered func()) {
	if !g.levelFour() {
		b.Reserved = 0
	}
	body, err := b.Encode()
	if err != nil {
		g.log.Error("cannot encode a settlement", "call", b.Call, "err", err)
		b = &kind.CallSettleBody{Call: b.Call, Reserved: b.Reserved, Unresolved: true, Reason: "the provider's usage cannot be recorded"}
		body, _ = b.Encode() // it has only the call's ID and fixed text
	}
	if b.Unresolved {
		g.log.Warn("call is unresolved and stays held; see `creto inference calls`", "call", b.Call, "reason", b.Reason)
	}
	payload, seg, err := g.spoolSettlement(g.ledger.event(by, kind.CallSettle, body), b.Call)
	if err != nil {
		g.log.Error("cannot encode a settlement", "call", b.Call, "err", err)
		answered()
		return
	}
	g.sendSettlement(b, payload, seg, urgent, answered)
}

// spoolSettlement numbers a settlement and spools it in one step, so that a crash leaves no gap.
func (g *Gateway) spoolSettlement(ev *nhi.Event, call uint64) (payload []byte, seg *segment, err error) {
	g.numbering.Lock()
	defer g.numbering.Unlock()
	ev.Seq.N = g.settlements + 1
	if payload, err = ev.Encode(); err != nil {
		return nil, nil, err
	}
	g.settlements++
	if seg, err = g.spool.add(payload); err != nil {
		g.log.Error("cannot spool a settlement; a crash would leave its call unresolved", "call", call, "err", err)
	}
	return payload, seg, nil
}

// lostCall is the log message for a settlement whose reservation the ledger no longer has.
const lostCall = "a restore or recovery lost this call; the provider may bill a cost that the ledger and its budgets lack"

// logUnrecorded logs a settlement that the ledger will never record.
func (g *Gateway) logUnrecorded(message string, b *kind.CallSettleBody) {
	var cost any = money.Amount(b.Cost)
	if b.Unresolved {
		cost = "unknown"
	}
	g.log.Error(message, "call", b.Call, "cost", cost, "model", b.Dims[kind.DimModel], "request_id", b.RequestID)
}

// whyNotOpen explains a settlement for which the ledger has no open call.
func whyNotOpen(b *kind.CallSettleBody, r *creto.Result) string {
	switch {
	case r.Index != 0 && r.Index <= b.Call, refusedBy(refusal.Decode(kind.CallSettle, r.Outcome, r.Detail), calls.HintLost):
		return lostCall
	case b.Reserved != 0:
		return "call was resolved by hand before its settlement arrived; the ledger has the resolution's cost instead of this one"
	}
	return "call was resolved by hand, or lost in a restore, before its settlement arrived; the ledger lacks this cost"
}

// sendSettlement submits a settlement. seg is nil if it could not be spooled.
func (g *Gateway) sendSettlement(b *kind.CallSettleBody, payload []byte, seg *segment, urgent bool, answered func()) {
	linger, settled := minLinger, g.pending.settling()
	// A proposed tool call must be in the log before its action, and a retry needs the smaller hold.
	if !urgent && len(b.ToolCalls) == 0 && !b.Unresolved {
		linger = g.ledger.traffic.linger(time.Now())
	}
	g.unsettled.Add(1)
	g.ledger.submit(&submission{payload: payload, done: func(r *creto.Result) {
		defer g.unsettled.Add(-1)
		defer answered()
		defer settled()
		switch {
		case r.State == creto.StateInvalid:
			g.log.Error("the ledger rejected a settlement; the next start sends it again", "call", b.Call, "err", r.Err())
			return
		case r.State == creto.StateDuplicate:
		case r.Outcome == verify.OutcomeNotFound:
			g.logUnrecorded(whyNotOpen(b, r), b)
		case r.Err() != nil:
			g.log.Error("the ledger refused a settlement", "call", b.Call, "cost", money.Amount(b.Cost), "err", r.Err())
		case len(r.Detail) > 0:
			if o, err := kind.DecodeCallOverrun(r.Detail); err == nil {
				g.log.Error("call exceeded its reservation", "call", b.Call, "cost", money.Amount(b.Cost),
					"reserved", money.Amount(o.MaxCost), "deployment_disabled", o.Disabled)
			}
		}
		if seg != nil {
			g.spool.done(seg)
		}
		g.wakeWaiter()
	}}, linger)
}

// recover sends the settlements that an earlier process spooled, and reports its other open calls
// as unresolved. It must finish before the gateway accepts requests.
func (g *Gateway) recover(ctx context.Context, left []spooled) error {
	var open []*cretov1.OpenCall
	for req := (&cretov1.ListCallsRequest{Tenant: g.ledger.tenant[:], PageSize: 1000}); ; {
		r, err := cretov1.NewInferenceServiceClient(g.ledger.client).ListCalls(ctx, req)
		if err != nil {
			return err
		}
		if open, req.FromId = append(open, r.GetCalls()...), r.GetNextId(); req.FromId == 0 {
			break
		}
	}
	spooledCalls := map[uint64]bool{}
	for _, s := range left {
		written := s.event.ClientTime
		b, payload, err := g.restamp(s.event)
		if err != nil {
			return fmt.Errorf("%s: %w", s.segment.file.Name(), err)
		}
		// Without Reserved, the ledger would apply the settlement to whichever call has its index now.
		if i, found := slices.BinarySearchFunc(open, b.Call, compareCall); found && b.Reserved == 0 &&
			string(open[i].GetReplica()) != string(g.spool.replica[:]) && open[i].GetReservedNs() > written {
			g.logUnrecorded(lostCall, b)
			g.spool.done(s.segment)
			continue
		}
		spooledCalls[b.Call] = true
		g.sendSettlement(b, payload, s.segment, true, func() {})
	}
	for _, c := range open {
		if string(c.GetReplica()) == string(g.spool.replica[:]) && !c.GetUnresolved() && !spooledCalls[c.GetId()] {
			by := attributionOf(c.GetToken(), c.GetAgent(), c.GetAccount(), c.GetLinkId())
			g.settle(by, &kind.CallSettleBody{Call: c.GetId(), Unresolved: true, Reason: "the gateway stopped during the call"})
		}
	}
	return nil
}

func compareCall(c *cretov1.OpenCall, id uint64) int { return cmp.Compare(c.GetId(), id) }

// restamp encodes a spooled event with the current time, because the ledger rejects events that
// are older than its retention. The event's intent stays the same.
func (g *Gateway) restamp(ev *nhi.Event) (*kind.CallSettleBody, []byte, error) {
	if ev.LedgerID != g.ledger.ledgerID || ev.Tenant != g.ledger.tenant {
		return nil, nil, fmt.Errorf("it has settlements for another ledger or tenant (%s); use another data_dir", ev.Tenant)
	}
	b, err := kind.DecodeCallSettleBody(ev.Body)
	if err != nil {
		return nil, nil, err
	}
	ev.ClientTime = time.Now().UnixNano()
	payload, err := ev.Encode()
	return b, payload, err
}
