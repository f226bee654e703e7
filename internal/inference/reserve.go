package inference

import (
	"context"
	"errors"
	"time"

	"github.com/creto-systems/creto/internal/inference/wire"
	"github.com/creto-systems/creto/internal/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	calls "github.com/creto-systems/creto/meter/inference"
	"github.com/creto-systems/creto/meter/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

// grant is an accepted reservation.
type grant struct {
	id   uint64
	book *book
	// free means that the call costs nothing and no quota counts it, so its usage may go unrecorded.
	free    bool
	maxCost uint64
}

// reserve holds the maximum cost of sending a request to a target. Until the request's deadline,
// it waits for running calls that block the budget.
func (g *Gateway) reserve(ctx context.Context, x *exchange, t target) (*grant, *wire.Error) {
	for pause := 25 * time.Millisecond; ; pause = min(2*pause, time.Second) {
		started := time.Now()
		b, body, refused := g.quote(ctx, x, t)
		if refused != nil {
			return nil, refused
		}
		body.DataClass, body.Replica = x.class, g.spool.replica
		r, err := g.submitReservation(ctx, x.caller.attribution, body)
		if err != nil {
			return nil, g.unavailable(err)
		}
		if r.Err() == nil {
			if pause > 25*time.Millisecond {
				g.wakeWaiter() // there may be room for the next one too
			}
			return &grant{id: r.Index, book: b, maxCost: body.MaxCost, free: body.MaxCost == 0 && len(r.Detail) == 0}, nil
		}
		x.caller.noteRefusal()
		why := refusal.Decode(kind.CallReserve, r.Outcome, r.Detail)
		switch {
		case refusedBy(why, calls.HintBook):
			if err := g.refreshBook(ctx, started); err != nil {
				return nil, g.unavailable(err)
			}
			if g.books.current.Load() != b {
				continue
			}
		case r.Outcome == verify.OutcomeTimeQuality, why.Cause == refusal.Quota && g.blockedByRunningCalls(why.Meter):
		default:
			return nil, g.explain(ctx, x, t, body, r, why)
		}
		left := time.Until(x.deadline)
		if left <= 0 {
			return nil, g.explain(ctx, x, t, body, r, why)
		}
		select {
		case <-g.freed:
		case <-time.After(min(pause, left)):
		case <-ctx.Done():
			return nil, g.explain(ctx, x, t, body, r, why)
		}
	}
}

// blockedByRunningCalls reports whether the request would fit if the running calls were free.
// Unresolved calls do not count, because they never end by themselves.
func (g *Gateway) blockedByRunningCalls(r *kind.Refusal) bool {
	return fitsWithout(r, r.Open) && fitsWithout(r, r.Open-g.unresolvedHolds(r))
}

// fitsWithout reports whether the request would fit if part of r.Open were released.
func fitsWithout(r *kind.Refusal, released uint64) bool {
	if released == 0 || r.Mode == kind.Throttle || r.Want-r.Remaining > released {
		return false
	}
	// Nothing remains under a limit that was lowered either.
	return r.Remaining > 0 || r.Want <= r.Limit && r.Charged+r.Excess+r.Open-released <= r.Limit-r.Want
}

// wakeWaiter lets the request that has waited longest for a budget try again.
func (g *Gateway) wakeWaiter() {
	select {
	case g.freed <- struct{}{}:
	default:
	}
}

// quote prices a request. Before it refuses a model, it looks for a newer price book.
func (g *Gateway) quote(ctx context.Context, x *exchange, t target) (*book, *kind.CallReserveBody, *wire.Error) {
	b := g.books.current.Load()
	body, refused := b.quote(t, x.request, x.r.Header)
	if refused != nil && refused.Code == "model_not_priced" && g.refreshBook(ctx, time.Now().Add(-time.Second)) == nil {
		b = g.books.current.Load()
		body, refused = b.quote(t, x.request, x.r.Header)
	}
	return b, body, refused
}

func (g *Gateway) refreshBook(ctx context.Context, since time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, g.config.Wait)
	defer cancel()
	return g.books.refresh(ctx, since)
}

var errNoAnswer = errors.New("the ledger did not answer in time")

// submitReservation waits for the ledger's answer. If none comes in time, the reservation may still
// be granted later, and is then settled as unbilled.
func (g *Gateway) submitReservation(ctx context.Context, by attribution, b *kind.CallReserveBody) (*creto.Result, error) {
	body, err := b.Encode()
	if err != nil {
		return nil, err
	}
	payload, err := g.ledger.event(by, kind.CallReserve, body).Encode()
	if err != nil {
		return nil, err
	}
	answer := make(chan *creto.Result, 1)
	s := &submission{payload: payload, done: func(r *creto.Result) { answer <- r }}
	g.ledger.submit(s, 0)
	select {
	case r := <-answer:
		if r.State == creto.StateInvalid || r.State == creto.StateConflict {
			return nil, r.Err()
		}
		return r, nil
	case <-time.After(g.config.Wait):
		err = errNoAnswer
	case <-ctx.Done():
		err = ctx.Err()
	}
	if !s.withdraw() {
		g.unsettled.Add(1)
		g.background.Go(func() {
			defer g.unsettled.Add(-1)
			select {
			case r := <-answer:
				if r.Err() == nil {
					g.settle(by, &kind.CallSettleBody{Call: r.Index, Reason: "not sent: the reservation was granted too late"})
				}
			case <-g.stopped:
			}
		})
	}
	return nil, err
}
