package change

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/internal/lib/ctxtime"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Intervals between two questions about a request.
const (
	firstPoll = 100 * time.Millisecond
	maxPoll   = 2 * time.Second
)

// ErrNotMade matches the error of a request that has ended without any of its events.
var ErrNotMade = errors.New("nothing was changed")

// Sender sends change requests and waits for their results.
type Sender struct {
	Conn    grpc.ClientConnInterface
	Tenant  nhi.ID
	Seen    uint64        // the size of the log before the caller read it
	Timeout time.Duration // of each call

	sent []uint64
}

// EventsOf returns the events of a submission without their signatures.
func EventsOf(req *cretov1.SubmitRequest) (events []Event, _ error) {
	for _, envelope := range req.GetEnvelopes() {
		for i, payload := range envelope.GetPayloads() {
			ev, err := nhi.DecodeEvent(payload)
			if err != nil {
				return nil, err
			}
			if !ev.Link.IsZero() {
				return nil, errors.New("a change request cannot act under a delegation; omit --link, or pass the delegate's key with --as")
			}
			e := Event{ID: ev.ID, Kind: ev.Kind, Account: ev.Account, Body: ev.Body}
			if addenda := envelope.GetAddenda(); i < len(addenda) {
				for _, item := range addenda[i].GetItems() {
					a := nhi.Addendum{Data: item.GetData()}
					copy(a.Salt[:], item.GetSalt())
					e.Addenda = append(e.Addenda, a)
				}
			}
			events = append(events, e)
		}
	}
	return events, nil
}

// Split divides events among as few requests as their limits allow.
func Split(events []Event) (requests [][]Event) {
	const envelope = 4 << 10 // bytes of Requested besides its events
	size := 0
	for _, e := range events {
		n := len(canon.MustMarshal(e))
		if last := len(requests) - 1; last < 0 || len(requests[last]) == MaxRequested || size+n > MaxRequestBytes {
			requests, size = append(requests, nil), envelope
		}
		requests[len(requests)-1] = append(requests[len(requests)-1], e)
		size += n
	}
	return requests
}

// Send sends one request.
func (s *Sender) Send(ctx context.Context, events []Event) (*cretov1.RequestChangeResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	req := &cretov1.RequestChangeRequest{Tenant: s.Tenant[:], Events: canon.MustMarshal(Requested{events, s.sent}), SeenTreeSize: s.Seen}
	r, err := cretov1.NewChangeServiceClient(s.Conn).RequestChange(ctx, req)
	if err == nil {
		s.sent = append(s.sent, r.GetId())
	}
	return r, err
}

// Await waits until a request has ended, and returns who confirmed it and the results of its first
// events. It withdraws a request that it stops waiting for, because the caller may hold a secret
// that would be lost.
func (s *Sender) Await(ctx context.Context, sent *cretov1.RequestChangeResponse) (confirmedBy string, results []*creto.Result, _ error) {
	id := sent.GetId()
	r, err := s.poll(ctx, sent)
	switch state := r.GetState(); {
	case err != nil && s.withdraw(ctx, id):
		return "", nil, fmt.Errorf("change request %d was withdrawn, and %w: %w", id, ErrNotMade, err)
	case err != nil:
		return "", nil, fmt.Errorf("the result of change request %d is unknown; see %s: %w", id, sent.GetUrl(), err)
	case state == "stale":
		s.withdraw(ctx, id) // it cannot be confirmed anyway
		return "", nil, fmt.Errorf("change request %d cannot be confirmed, because %s; %w", id, r.GetReason(), ErrNotMade)
	case state == "rejected":
		return "", nil, fmt.Errorf("%s rejected change request %d; %w", r.GetDecidedBy(), id, ErrNotMade)
	case state != "done":
		return "", nil, fmt.Errorf("change request %d is %s; %w", id, state, ErrNotMade)
	}
	for _, p := range r.GetResults() {
		result, err := creto.ResultOf(p, "sequenced")
		if err != nil {
			return "", nil, err
		}
		results = append(results, result)
	}
	return r.GetDecidedBy(), results, nil
}

// poll returns a request once it neither waits nor is being committed. It outlasts an outage.
func (s *Sender) poll(ctx context.Context, sent *cretov1.RequestChangeResponse) (*cretov1.GetChangeResponse, error) {
	expires := time.Unix(0, sent.GetExpiresNs())
	for interval := firstPoll; ; interval = min(2*interval, maxPoll) {
		if err := ctxtime.Sleep(ctx, interval); err != nil {
			return nil, err
		}
		call, cancel := context.WithTimeout(ctx, s.Timeout)
		r, err := cretov1.NewChangeServiceClient(s.Conn).GetChange(call, &cretov1.GetChangeRequest{Tenant: s.Tenant[:], Id: sent.GetId()})
		cancel()
		switch {
		case err == nil && r.GetState() != "waiting" && r.GetState() != "confirmed":
			return r, nil
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err != nil && !(creto.Unavailable(err) && time.Now().Before(expires)):
			return nil, err
		}
	}
}

// withdraw reports whether the request can no longer be confirmed.
func (s *Sender) withdraw(ctx context.Context, id uint64) bool {
	const limit = 5 * time.Second // the user has interrupted the command
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	_, err := cretov1.NewChangeServiceClient(s.Conn).WithdrawChange(ctx, &cretov1.WithdrawChangeRequest{Tenant: s.Tenant[:], Id: id})
	return err == nil
}

// Pending returns the result that stands for an event until its request is confirmed.
func Pending() *creto.Result {
	return &creto.Result{State: creto.StateSequenced, Outcome: verify.OutcomeAccepted}
}
