package change

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/internal/ctxtime"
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
	// pollPerEvent raises maxPoll for a large request, because the node checks each waiting event.
	pollPerEvent = 100 * time.Microsecond
	runningPoll  = 500 * time.Millisecond
)

// afterInterrupt limits each call that is made after the user has interrupted the command.
const afterInterrupt = 5 * time.Second

// ErrNotMade matches the error of a request that has ended without any of its events.
var ErrNotMade = errors.New("nothing was changed")

// Sender sends change requests and waits for their results.
type Sender struct {
	Conn    grpc.ClientConnInterface
	Tenant  nhi.ID
	Seen    uint64        // the size of the log before the caller read it
	Timeout time.Duration // of each call
	Large   bool          // the cluster takes large requests
	// Progress receives how many events of a large request are committed. It may be nil.
	Progress func(made, total uint64)
	// AwaitsSecond is called once for a request, when the first of two admins has confirmed it. If it
	// returns true, Await no longer withdraws the request. It may be nil.
	AwaitsSecond func(First) (keep bool)

	sent   []uint64
	events int   // of the last request
	first  First // of the last request
	kept   bool  // AwaitsSecond has returned true for the last request
}

// First is the confirmation of a request by the first of two admins.
type First struct {
	Admin   string
	Expires time.Time // when the request ends without the second admin
}

// ErrLeft matches the error of a request that stays although its sender has stopped waiting.
var ErrLeft = errors.New("the request stays")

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

// Split divides events among as few requests as the cluster allows. It fails if they exceed the limits
// of a large request.
func (s *Sender) Split(events []Event) ([][]Event, error) {
	switch {
	case !s.Large || len(events) == 0:
		return split(events, MaxRequested), nil
	case len(events) > request.MaxLargeEvents:
		return nil, fmt.Errorf("this change has %d steps, and a change request at most %d; %w", len(events), request.MaxLargeEvents, ErrNotMade)
	}
	size := 0
	for _, chunk := range split(events, len(events)) {
		size += len(canon.MustMarshal(Requested{Events: chunk}))
	}
	if size > request.MaxLargeBytes {
		return nil, fmt.Errorf("this change has %.1f MiB, and a change request at most %d; %w", float64(size)/(1<<20), request.MaxLargeBytes>>20, ErrNotMade)
	}
	return [][]Event{events}, nil
}

// split divides events into lists that have at most limit events, and fit into one call.
func split(events []Event, limit int) (lists [][]Event) {
	const envelope = 16 << 10 // bytes of the stored request besides its events
	size := 0
	for _, e := range events {
		n := len(canon.MustMarshal(e))
		if last := len(lists) - 1; last < 0 || len(lists[last]) == limit || size+n > MaxRequestBytes {
			lists, size = append(lists, nil), envelope
		}
		lists[len(lists)-1] = append(lists[len(lists)-1], e)
		size += n
	}
	return lists
}

// Send sends one of the requests that Split returned. It withdraws a request that it cannot complete.
func (s *Sender) Send(ctx context.Context, events []Event) (*cretov1.RequestChangeResponse, error) {
	lists := split(events, len(events))
	head := Requested{Events: lists[0], Earlier: s.sent}
	var chunks [][]byte
	for _, list := range lists[1:] {
		chunk := canon.MustMarshal(Requested{Events: list})
		chunks = append(chunks, chunk)
		head.Chunks = append(head.Chunks, sha256.Sum256(chunk))
		head.ChunkBytes += uint32(len(chunk))
	}
	call, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	req := &cretov1.RequestChangeRequest{Tenant: s.Tenant[:], Events: canon.MustMarshal(head), SeenTreeSize: s.Seen}
	r, err := cretov1.NewChangeServiceClient(s.Conn).RequestChange(call, req)
	if err != nil {
		return nil, err
	}
	for number, chunk := range chunks {
		if err := s.store(ctx, &cretov1.StoreChangeChunkRequest{Tenant: s.Tenant[:], Id: r.GetId(), Number: uint32(number), Events: chunk}); err != nil {
			s.withdraw(ctx, r.GetId()) // it cannot be confirmed anyway
			return nil, err
		}
	}
	s.sent = append(s.sent, r.GetId())
	s.events, s.first, s.kept = len(events), First{}, false
	return r, nil
}

// store outlasts an election.
func (s *Sender) store(ctx context.Context, req *cretov1.StoreChangeChunkRequest) error {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	for {
		_, err := cretov1.NewLargeChangeServiceClient(s.Conn).StoreChangeChunk(ctx, req)
		if err == nil || !creto.Unavailable(err) || ctxtime.Sleep(ctx, runningPoll) != nil {
			return err
		}
	}
}

// Outcome is the result of a confirmed request.
type Outcome struct {
	ConfirmedBy string
	FirstAdmin  string          // if it needed two; ConfirmedBy is then the second
	Results     []*creto.Result // of its first events
	Stopped     string          // why the ledger stopped it between two events, if it did
}

// Await waits until the request that was sent last has ended. It withdraws a request that it stops
// waiting for, because the caller may hold a secret that would be lost, unless AwaitsSecond has kept it.
func (s *Sender) Await(ctx context.Context, sent *cretov1.RequestChangeResponse) (Outcome, error) {
	id := sent.GetId()
	r, err := s.poll(ctx, sent, 0)
	if ctx.Err() != nil && err != nil {
		s.checkFirst(ctx, id)
	}
	switch state := r.GetState(); {
	case err != nil && s.kept:
		// It does not wrap the cause, which callers would take for the request's own failure.
		return Outcome{}, fmt.Errorf("the result of change request %d is not known yet, and %w; see %s", id, ErrLeft, sent.GetUrl())
	case err != nil && s.withdraw(ctx, id):
		return Outcome{}, fmt.Errorf("change request %d was withdrawn, and %w: %w", id, ErrNotMade, err)
	case err != nil:
		return Outcome{}, fmt.Errorf("the result of change request %d is unknown; see %s: %w", id, sent.GetUrl(), err)
	case state == "stale":
		s.withdraw(ctx, id) // it cannot be confirmed anyway
		return Outcome{}, fmt.Errorf("change request %d cannot be confirmed, because %s; %w", id, r.GetReason(), ErrNotMade)
	case state == "rejected":
		return Outcome{}, fmt.Errorf("%s rejected change request %d; %w", r.GetDecidedBy(), id, ErrNotMade)
	case state != "done":
		return Outcome{}, fmt.Errorf("change request %d is %s; %w", id, state, ErrNotMade)
	}
	out := Outcome{ConfirmedBy: r.GetDecidedBy(), FirstAdmin: r.GetFirstAdmin()}
	for {
		for _, p := range r.GetResults() {
			result, err := creto.ResultOf(p, "sequenced")
			if err != nil {
				return Outcome{}, err
			}
			out.Results = append(out.Results, result)
		}
		if r.GetNextIndex() == 0 {
			out.Stopped = r.GetReason()
			return out, nil
		}
		if r, err = s.poll(ctx, sent, r.GetNextIndex()); err != nil {
			return Outcome{}, fmt.Errorf("change request %d has ended, but its results cannot be read; see %s: %w", id, sent.GetUrl(), err)
		}
	}
}

// poll returns a request once it neither waits nor is being committed. It outlasts an outage.
func (s *Sender) poll(ctx context.Context, sent *cretov1.RequestChangeResponse, fromIndex uint64) (*cretov1.GetChangeResponse, error) {
	expires := time.Unix(0, sent.GetExpiresNs())
	longest := max(maxPoll, time.Duration(s.events)*pollPerEvent)
	for interval := firstPoll; ; interval = min(2*interval, longest) {
		if err := ctxtime.Sleep(ctx, interval); err != nil {
			return nil, err
		}
		call, cancel := context.WithTimeout(ctx, s.Timeout)
		r, err := cretov1.NewChangeServiceClient(s.Conn).GetChange(call, &cretov1.GetChangeRequest{Tenant: s.Tenant[:], Id: sent.GetId(), FromIndex: fromIndex})
		cancel()
		if s.noteFirst(r) {
			expires = s.first.Expires
		}
		switch {
		case err == nil && r.GetState() == "confirmed":
			longest = runningPoll
			if s.Progress != nil && r.GetMadeEvents() > 0 {
				s.Progress(uint64(r.GetMadeEvents()), uint64(s.events))
			}
		case err == nil && r.GetState() != "waiting":
			return r, nil
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err != nil && !(creto.Unavailable(err) && time.Now().Before(expires)):
			return nil, err
		}
	}
}

// noteFirst reports whether a response is the first in which the request waits for a second admin.
func (s *Sender) noteFirst(r *cretov1.GetChangeResponse) bool {
	if r.GetState() != "waiting" || r.GetFirstAdmin() == "" || s.first.Admin != "" {
		return false
	}
	s.first = First{Admin: r.GetFirstAdmin(), Expires: time.Unix(0, r.GetExpiresNs())}
	s.kept = s.AwaitsSecond != nil && s.AwaitsSecond(s.first)
	return true
}

// checkFirst finds a first admin who has confirmed between the last poll and an interrupt.
func (s *Sender) checkFirst(ctx context.Context, id uint64) {
	if s.AwaitsSecond == nil || s.first.Admin != "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), afterInterrupt)
	defer cancel()
	if r, err := cretov1.NewChangeServiceClient(s.Conn).GetChange(ctx, &cretov1.GetChangeRequest{Tenant: s.Tenant[:], Id: id}); err == nil {
		s.noteFirst(r)
	}
}

// withdraw reports whether the request can no longer be confirmed.
func (s *Sender) withdraw(ctx context.Context, id uint64) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), afterInterrupt)
	defer cancel()
	_, err := cretov1.NewChangeServiceClient(s.Conn).WithdrawChange(ctx, &cretov1.WithdrawChangeRequest{Tenant: s.Tenant[:], Id: id})
	return err == nil
}

// Pending returns the result that stands for an event until its request is confirmed.
func Pending() *creto.Result {
	return &creto.Result{State: creto.StateSequenced, Outcome: verify.OutcomeAccepted}
}
