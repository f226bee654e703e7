package accounting

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Recover sends the settlements that an earlier process spooled, returns the spares that it is known
// not to have used, and reports its other open calls as unresolved.
// It must finish before the gateway accepts requests. If it cannot list the open calls, it changes nothing.
func (c *Client) Recover(ctx context.Context) error {
	var open []*cretov1.OpenCall
	for req := (&cretov1.ListCallsRequest{Tenant: c.config.Tenant[:], PageSize: 1000}); ; {
		r, err := cretov1.NewInferenceServiceClient(c.config.Conn).ListCalls(ctx, req)
		if err != nil {
			return err
		}
		if open, req.FromId = append(open, r.GetCalls()...), r.GetNextId(); req.FromId == 0 {
			break
		}
	}
	spool, spooledCalls := c.config.Spool, map[uint64]bool{}
	notes := map[uint64][]*kind.RunningCall{}
	for _, s := range spool.left {
		if s.note != nil {
			notes[s.note.Call] = append(notes[s.note.Call], s.note)
			continue
		}
		written := s.event.ClientTime
		b, payload, err := c.restamp(s.event)
		if err != nil {
			return fmt.Errorf("%s: %w", s.segment.file.Name(), err)
		}
		// Without Reserved, the ledger would apply the settlement to whichever call has its index now.
		if i, found := slices.BinarySearchFunc(open, b.Call, compareCall); found && b.Reserved == 0 &&
			string(open[i].GetReplica()) != string(spool.replica[:]) && open[i].GetReservedNs() > written {
			c.logUnrecorded(lostCall, b)
			spool.done(s.segment)
			continue
		}
		spooledCalls[b.Call] = true
		c.sendSettlement(b, payload, s.segment, minLinger, func() {})
	}
	c.marker.boot = bootID()
	for _, call := range open {
		if string(call.GetReplica()) != string(spool.replica[:]) {
			continue
		}
		c.marker.after = call.GetId()
		if spooledCalls[call.GetId()] {
			continue
		}
		if notes[call.GetId()] == nil && spool.crashed.covers(call) {
			c.Settle(Settlement{Caller: callerOf(call), Body: &kind.CallSettleBody{Call: call.GetId(), Reserved: call.GetReservedNs(), Unused: true}, Urgent: true})
			continue
		}
		known, noted := knownOf(call), false
		for _, note := range notes[call.GetId()] { // in any order; the last one written has the usage
			if note.Reserved != known.Reserved {
				continue
			}
			noted = true
			if len(note.Reported) >= len(known.Reported) && len(note.RequestID) >= len(known.RequestID) {
				known = note
			}
		}
		if noted || !call.GetUnresolved() || call.GetSilentNs() > 0 {
			reason := "the gateway stopped during the call"
			if call.GetSpare() && known.RequestID == "" && !noted {
				reason = "the gateway stopped, and may have used this spare reservation"
			}
			c.settleOrphan(call, known, reason)
		}
	}
	// The notes must outlast the old marker.
	if err := spool.writeMarker(c.marker.after); err != nil {
		c.config.Log.Warn("cannot write to data_dir; a crash would leave the spares held", "err", errors.Join(err, spool.removeMarker()))
	}
	for _, s := range spool.left {
		if s.note != nil {
			spool.done(s.segment)
		}
	}
	spool.left = nil
	return nil
}

// Adopt reports the calls that a dead replica of this gateway left as unresolved, which shrinks
// their holds. If the replica is alive after all, the ledger still accepts its settlements. Adopt
// takes all unresolved calls, and must not be called concurrently.
func (c *Client) Adopt(unresolved []*cretov1.OpenCall) {
	adopted := map[uint64]bool{}
	for _, call := range unresolved {
		id := call.GetId()
		// The ledger has lost or refused its settlement, and so its note is gone.
		if string(call.GetReplica()) == string(c.Replica()) && c.marker.covers(call) && !c.running.has(id) && c.Unsettled() == 0 {
			c.RemoveMarker()
		}
		if call.GetSilentNs() < int64(kind.CallAbandoned) || string(call.GetGateway()) != string(c.config.ID[:]) || c.running.has(id) {
			continue
		}
		if adopted[id] = true; !c.adopted[id] {
			c.settleOrphan(call, knownOf(call), call.GetReason())
		}
	}
	c.adopted = adopted
}

// knownOf returns what the ledger knows about an open call.
func knownOf(c *cretov1.OpenCall) *kind.RunningCall {
	return &kind.RunningCall{
		Call: c.GetId(), Reserved: c.GetReservedNs(), RequestID: c.GetRequestId(),
		Reported: c.GetReported(), HoldCost: c.GetHoldCost(), HoldBounds: c.GetHoldBounds(),
	}
}

// settleOrphan reports a call of another process as unresolved.
func (c *Client) settleOrphan(call *cretov1.OpenCall, known *kind.RunningCall, reason string) {
	c.Settle(Settlement{Caller: callerOf(call), Body: known.Unresolved(reason), Urgent: true})
}

func callerOf(call *cretov1.OpenCall) Caller {
	return NewCaller(call.GetToken(), call.GetAgent(), call.GetAccount(), call.GetLinkId())
}

func compareCall(c *cretov1.OpenCall, id uint64) int { return cmp.Compare(c.GetId(), id) }

// restamp encodes a spooled event with the current time, because the ledger rejects events that
// are older than its retention. The event's intent stays the same.
func (c *Client) restamp(ev *nhi.Event) (*kind.CallSettleBody, []byte, error) {
	if ev.LedgerID != c.config.LedgerID || ev.Tenant != c.config.Tenant {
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
