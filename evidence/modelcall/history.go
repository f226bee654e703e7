//go:build !js

package modelcall

import (
	"context"
	"fmt"
	"iter"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Record is what the log says about one call. Nothing in it is verified.
type Record struct {
	Leaf *verify.Leaf // of the reservation; its index is the call's ID
	// Reservation has the cost and bounds that were last held.
	Reservation *kind.CallReserveBody
	Status      Status               // Open means that the call is running
	End         *kind.CallSettleBody // nil if the gateway has not reported
	EndLeaf     *verify.Leaf         // of End; only Get sets it, for a call that it read from the log
	Sent        int64                // when the call used its spare, by the gateway's clock, or 0
}

// Guardrails returns the guardrails that the gateway reported for the call.
func (r *Record) Guardrails() []Guardrail { return guardrails(r.Status, r.End) }

// History yields open and finished calls, newest reservation first, without unused spares. It ends
// after an error. It reads the log, so the agent role can list its own calls. now is the time in ns
// that deadlines are compared with.
func History(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, f Filter, now int64) iter.Seq2[*Record, error] {
	events := func(name string, until int64) iter.Seq2[event, error] {
		filter := &cretov1.EventFilter{Kind: name, FromTimeNs: f.Since, ToTimeNs: until}
		if !f.Agent.IsZero() {
			filter.Agent = f.Agent[:]
		}
		return acceptedEvents(ctx, conn, &cretov1.ListEventsRequest{Tenant: tenant[:], Filter: filter, NewestFirst: true})
	}
	return func(yield func(*Record, error) bool) {
		resolutions, settlements := newEndings(events(kind.CallResolved, 0)), newEndings(events(kind.CallSettle, 0))
		defer resolutions.stop()
		defer settlements.stop()
		for e, err := range events(kind.CallReserve, f.Until) {
			var r *Record
			if err == nil {
				r, err = readRecord(e, now, resolutions, settlements)
			}
			if err == nil {
				err = checkLease(ctx, conn, tenant, r, now)
			}
			if err != nil {
				yield(nil, err)
				return
			}
			if r.Status != Unused && f.matchesRecord(r) && !yield(r, nil) {
				return
			}
		}
	}
}

// readRecord joins a reservation with its endings. A resolution is always last, so its source must
// come first.
func readRecord(e event, now int64, sources ...*endings) (*Record, error) {
	reserved, err := decodeReservation(e.payload)
	if err != nil {
		return nil, fmt.Errorf("read call %d: %w", e.leaf.Index, err)
	}
	r := &Record{Leaf: e.leaf, Reservation: reserved, Status: Open}
	if !reserved.Leased() && now >= e.leaf.Time+reserved.Timeout {
		r.Status = Unresolved
	}
	for _, source := range sources {
		ends, err := source.take(e.leaf.Index)
		if err != nil {
			return nil, err
		}
		for _, end := range ends {
			r.Sent = max(r.Sent, end.body.Sent)
			// The ledger keeps the first reason of an unresolved call.
			if reserved.Shrink(end.body); r.End == nil || r.End.Unresolved {
				r.Status, r.End = statusOf(end.leaf, end.body), end.body
			}
		}
	}
	return r, nil
}

// endings reads settlements or resolutions backwards, only as far as they are needed.
type endings struct {
	next    func() (event, error, bool)
	stop    func()
	reached uint64 // the last index read; 0 before the first
	byCall  map[uint64][]ending
}

func newEndings(newestFirst iter.Seq2[event, error]) *endings {
	s := &endings{byCall: make(map[uint64][]ending)}
	s.next, s.stop = iter.Pull2(newestFirst)
	return s
}

// take returns the endings of a call, newest first. Calls must be taken in descending order.
func (s *endings) take(call uint64) ([]ending, error) {
	for s.reached == 0 || s.reached > call {
		e, err, ok := s.next()
		if !ok {
			break
		}
		if err != nil {
			return nil, err
		}
		body, err := kind.ReadCallUsage(e.leaf, e.payload)
		if err != nil {
			return nil, err
		}
		s.reached, s.byCall[body.Call] = e.leaf.Index, append(s.byCall[body.Call], ending{e, body})
	}
	defer delete(s.byCall, call)
	return s.byCall[call], nil
}

type event struct {
	leaf    *verify.Leaf
	payload []byte
}

// Event is an accepted leaf and its payload.
type Event struct {
	Leaf    *verify.Leaf
	Payload []byte
}

// AcceptedEvents yields the accepted events that match a filter, as far as the billing role may
// read them. It ends after an error.
func AcceptedEvents(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, f *cretov1.EventFilter, newestFirst bool) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		req := &cretov1.ListEventsRequest{Tenant: tenant[:], Filter: f, NewestFirst: newestFirst}
		acceptedEvents(ctx, conn, req)(func(e event, err error) bool { return yield(Event{e.leaf, e.payload}, err) })
	}
}

// acceptedEvents yields the accepted events of every page of a request. It ends after an error.
func acceptedEvents(ctx context.Context, conn grpc.ClientConnInterface, req *cretov1.ListEventsRequest) iter.Seq2[event, error] {
	return func(yield func(event, error) bool) {
		// Pages start small, because most searches end at one of the first events.
		req.WithPayload = true
		req.WithoutSignatures = true
		for req.PageSize = 8; ; req.PageSize = min(4*req.PageSize, 250) {
			page, err := cretov1.NewEventServiceClient(conn).ListEvents(ctx, req)
			if err != nil {
				yield(event{}, err)
				return
			}
			for _, v := range page.GetEvents() {
				leaf, err := verify.DecodeLeaf(v.GetLeaf())
				if err != nil {
					yield(event{}, err)
					return
				}
				if leaf.Outcome.Code.Accepted() && !yield(event{leaf, v.GetPayload()}, nil) {
					return
				}
			}
			if req.Cursor = page.GetNextCursor(); req.Cursor == "" {
				return
			}
		}
	}
}
