package reconcile

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// margin is how far outside the period a call can start and still match a line.
const margin = int64(24 * time.Hour)

// callKinds are the kinds of the events that describe a call.
var callKinds = []string{kind.CallReserve, kind.CallSettle, kind.CallResolved, kind.CallProgress}

// call is what the log says about one model call.
type call struct {
	id          uint64
	reservation *kind.CallReserveBody
	requestID   string
	settled     int64 // commit time of the settlement
	start, end  int64 // end is when the gateway last knew it to be running
	reported    bool  // the gateway settled it, or reported it as unresolved
	probe       bool  // the gateway's own call, which has no ID
	// settlement is nil while the call is open.
	settlement *kind.CallSettleBody
	// charged is the settlement in the log, if a later price has corrected it.
	charged *kind.CallSettleBody
}

func (c *call) model() string {
	if c.settlement == nil {
		return c.reservation.Model
	}
	return cmp.Or(c.settlement.Dims[kind.DimModel], c.reservation.Model)
}

// expected reports whether the provider should have a record of the call.
func (c *call) expected() bool {
	if s := c.settlement; s != nil {
		return s.Cost > 0 || usageOf(s.Quantities, 0) != usage{}
	}
	return c.isCall()
}

func (c *call) isCall() bool {
	return kind.CallState{Spare: c.reservation.Spare > 0, RequestID: c.requestID, Unresolved: c.reported, End: c.settlement}.IsCall()
}

// A source passes the log's events to visit in order. It may leave out other kinds than callKinds,
// and may stop when visit returns false.
type source func(visit func(*verify.Leaf, []byte) (more bool, _ error)) error

// followCalls passes each call that was reserved in or near a period to visit: when it ends, or
// else after the last event.
func followCalls(events source, b *kind.ReconcileBody, visit func(*call)) error {
	open := map[uint64]*call{}
	near := func(at int64) bool { return at >= b.From-margin && at-margin < b.To }
	add := func(leaf *verify.Leaf, payload []byte) error {
		if payload == nil {
			return fmt.Errorf("its %s body is missing", leaf.Kind)
		}
		if leaf.Kind != kind.CallResolved { // a system leaf has only a body
			ev, err := nhi.DecodeEvent(payload)
			if err != nil {
				return err
			}
			payload = ev.Body
		}
		switch leaf.Kind {
		case kind.CallReserve:
			r, err := kind.DecodeCallReserveBody(payload)
			if near(leaf.Time) {
				open[leaf.Index] = &call{id: leaf.Index, reservation: r, start: leaf.Time, end: leaf.Time}
			}
			return err
		case kind.CallProgress:
			p, err := kind.DecodeCallProgressBody(payload)
			if probe := p.Probe; probe != nil && near(leaf.Time) {
				visit(&call{
					probe: true, requestID: probe.RequestID, start: leaf.Time, end: leaf.Time,
					reservation: &kind.CallReserveBody{Deployment: probe.Deployment, Provider: probe.Provider, Model: probe.Model, Currency: probe.Currency},
					settlement:  &kind.CallSettleBody{Quantities: probe.Quantities, Cost: probe.Cost},
				})
			}
			for _, running := range p.Calls {
				if c := open[running.Call]; c != nil && !c.reported {
					c.requestID, c.end = cmp.Or(running.RequestID, c.requestID), leaf.Time
				}
			}
			return err
		}
		s, err := kind.DecodeCallSettleBody(payload)
		c := open[s.Call]
		if err != nil || c == nil {
			return err
		}
		c.requestID, c.start = cmp.Or(s.RequestID, c.requestID), max(c.start, s.Sent)
		if leaf.Kind == kind.CallSettle && !c.reported {
			c.reported, c.end = true, leaf.Time
		}
		if !s.Unresolved {
			delete(open, c.id)
			if c.settlement, c.settled = s, leaf.Time; c.isCall() {
				visit(c)
			}
		}
		return nil
	}
	err := events(func(leaf *verify.Leaf, payload []byte) (bool, error) {
		if leaf.Index < b.LogSize && leaf.Outcome.Code.Accepted() && slices.Contains(callKinds, leaf.Kind) {
			if err := add(leaf, payload); err != nil {
				return false, fmt.Errorf("read entry %d: %w", leaf.Index, err)
			}
		}
		return len(open) > 0 || leaf.Time-margin < b.To, nil
	})
	if err != nil {
		return err
	}
	for _, id := range slices.Sorted(maps.Keys(open)) {
		visit(open[id])
	}
	return nil
}

// clusterEvents merges one query for each of callKinds, which is all that the billing role may read.
func clusterEvents(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, b *kind.ReconcileBody) source {
	return func(visit func(*verify.Leaf, []byte) (bool, error)) error {
		type stream struct {
			head modelcall.Event
			next func() (modelcall.Event, error, bool)
		}
		var streams []*stream
		advance := func(s *stream) (err error) {
			var ok bool
			if s.head, err, ok = s.next(); !ok {
				streams = slices.DeleteFunc(streams, func(other *stream) bool { return other == s })
			}
			return err
		}
		for _, name := range callKinds {
			filter := &cretov1.EventFilter{Kind: name, FromTimeNs: max(0, b.From-margin), ToIndex: b.LogSize}
			next, stop := iter.Pull2(modelcall.AcceptedEvents(ctx, conn, tenant, filter, false))
			defer stop()
			streams = append(streams, &stream{next: next})
			if err := advance(streams[len(streams)-1]); err != nil {
				return err
			}
		}
		for len(streams) > 0 {
			s := slices.MinFunc(streams, func(a, b *stream) int { return cmp.Compare(a.head.Leaf.Index, b.head.Leaf.Index) })
			if more, err := visit(s.head.Leaf, s.head.Payload); !more || err != nil {
				return err
			}
			if err := advance(s); err != nil {
				return err
			}
		}
		return nil
	}
}
