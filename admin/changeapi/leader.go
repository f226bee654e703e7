package changeapi

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/admin/changereview"
	"github.com/creto-systems/creto/internal/ctxtime"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
)

const (
	checkEvery  = time.Second
	readTimeout = time.Minute
)

// Leader commits the events of large requests, and of those that two admins confirmed, while its
// node leads. The ledger has the cursor, so the next leader continues where this one stops.
type Leader struct {
	Approvals *approvalapi.Service
	Log       *ledger.Log
	Leading   func() bool
	// Submit signs as many of the events as fit into one envelope, and returns their results.
	Submit func(ctx context.Context, events []*nhi.Event, addenda [][]nhi.Addendum) ([]edge.Result, error)
	Logger *slog.Logger
}

type requestKey struct {
	tenant nhi.ID
	id     uint64
}

// Run returns when ctx ends.
func (l *Leader) Run(ctx context.Context) error {
	var active sync.Map
	var wg sync.WaitGroup
	defer wg.Wait()
	for ctxtime.Sleep(ctx, checkEvery) == nil {
		if !l.Leading() {
			continue
		}
		running, err := l.running()
		if err != nil && !errors.Is(err, ledger.ErrNoLedger) {
			l.Logger.WarnContext(ctx, "confirmed change requests cannot be listed; retrying", "err", err)
		}
		for _, key := range running {
			if _, started := active.LoadOrStore(key, true); started {
				continue
			}
			wg.Go(func() {
				defer active.Delete(key)
				if err := l.finish(ctx, key); err != nil && ctx.Err() == nil && l.Leading() {
					l.Logger.WarnContext(ctx, "a confirmed change request is interrupted; retrying", "tenant", key.tenant, "request", key.id, "err", err)
				}
			})
		}
	}
	return ctx.Err()
}

// running returns the confirmed requests of all tenants.
func (l *Leader) running() (keys []requestKey, _ error) {
	snap, err := l.Log.Read()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	err = ledger.Guard(func() error {
		for slot := uint32(0); ; {
			tenants, err := snap.Tenants(slot, ledger.MaxPage)
			if len(tenants) == 0 {
				return err
			}
			for _, t := range tenants {
				v, err := snap.View(t)
				if err != nil {
					return err
				}
				review, _ := ledger.PendingReview(v)
				for _, r := range request.AllRunning(v) {
					if r.ID > review.Since { // one that a restore has interrupted waits for the review
						keys = append(keys, requestKey{t.ID, r.ID})
					}
				}
				slot = t.Slot
			}
		}
	})
	return keys, err
}

// read calls fn unless the request has ended.
func (l *Leader) read(ctx context.Context, key requestKey, fn func(*approvalapi.State, *request.Request) error) error {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	return l.Approvals.Current(ctx, key.tenant, func(state *approvalapi.State) error {
		if r := request.Get(state.View, key.id); r != nil && r.State == request.Confirmed {
			return fn(state, r)
		}
		return nil
	})
}

// finish commits a request's remaining events, and closes it.
func (l *Leader) finish(ctx context.Context, key requestKey) error {
	var chain *change.Chain
	err := l.read(ctx, key, func(state *approvalapi.State, r *request.Request) error {
		plan, err := changereview.Open(state, r)
		if err == nil && (plan.IsLarge() || r.First != nil) { // the console commits the others
			chain = plan.Chain(state, r, r.By)
		}
		return err
	})
	stopped := changereview.ErrErased.Error()
	if !errors.Is(err, changereview.ErrErased) {
		if err != nil || chain == nil {
			return err
		}
		if stopped, err = l.commit(ctx, key, chain); err != nil {
			return err
		}
	}
	if stopped != "" {
		l.Logger.WarnContext(ctx, "a change request stopped before its end", "tenant", key.tenant, "request", key.id, "reason", stopped)
	}
	err = l.Approvals.CloseChange(ctx, key.tenant, &request.CloseBody{Request: key.id, State: request.Done})
	if _, ended := errors.AsType[*approvalapi.ConfirmedRefusal](err); ended {
		return nil
	}
	return err
}

var errNotLeading = errors.New("this node no longer leads")

// commit submits batches from the cursor until the chain ends, or says why it cannot go on. Only the
// cursor tells what a batch has done: an event can outdate the verdicts of those after it, and the
// previous leader's last batch can still arrive.
func (l *Leader) commit(ctx context.Context, key requestKey, chain *change.Chain) (stopped string, _ error) {
	previous, size := -1, change.MaxEvents
	var failure string // of the event at the previous position, when it was submitted alone
	for l.Leading() {
		var cursor *ledger.Confirmation
		err := l.read(ctx, key, func(state *approvalapi.State, r *request.Request) error {
			cursor, _ = ledger.GetConfirmation(state.View, r.By, r.Confirmation)
			return nil
		})
		switch {
		case err != nil:
			return "", err
		case cursor == nil:
			return "its confirmation has expired", nil
		case cursor.Done == len(cursor.Events):
			return "", nil
		}
		position, known := chain.Position(cursor.Events[cursor.Done])
		switch {
		case !known:
			return "its stored events differ from those that were confirmed", nil
		case position == previous && failure != "":
			return failure, nil
		case position == previous:
			size = 1
		case previous >= 0:
			size = 2 * (position - previous)
		}
		previous = position
		events, addenda := chain.Steps(position, min(size, len(cursor.Events)-cursor.Done), cursor.Index)
		results, err := l.Submit(ctx, events, addenda)
		if err != nil {
			return "", err
		}
		if failure = ""; len(events) == 1 && results[0].State != ledger.Stale {
			failure = describeFailure(results[0])
		}
	}
	return "", errNotLeading
}

// describeFailure says why a result has not moved the cursor.
func describeFailure(r edge.Result) string {
	switch {
	case r.Reason != "":
		return r.Reason
	case r.Err != nil:
		return r.Err.Error()
	case r.State == ledger.Conflict || r.Outcome.Accepted():
		return "an event with the same ID was recorded before"
	}
	return "an event was refused: " + r.Outcome.String()
}
