package remote

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/billing/stripe"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// The default and the longest time for which Stripe keeps an invoice open after its period.
const (
	DefaultGrace = time.Hour
	MaxGrace     = 72 * time.Hour
)

// Limits of Stripe's meter events.
const (
	oldest   = 35 * 24 * time.Hour
	maxValue = 999_999_999_999_999
)

// delivery is a batch that is being sent, as far as this node knows.
type delivery struct {
	batch  uint64
	ledger nhi.Digest
	lines  []kind.StripeLine

	mu       sync.Mutex
	done     []bool               // guarded by mu, by line
	problems []kind.StripeProblem // guarded by mu
}

// queue holds the unanswered lines of one Stripe customer and event name. Stripe allows one call
// at a time for each such pair.
type queue struct {
	lines       []int
	periodStart func() (int64, error) // of the customer; asks Stripe at most once
}

// deliver sends what has no answer yet, and ends the batch once everything has one.
func (c *Courier) deliver(ctx context.Context, w work) error {
	d := c.delivery
	if err := c.loadMeters(ctx, d); err != nil && !c.expired(w.out.Begun) {
		return err
	}
	var g errgroup.Group
	g.SetLimit(senders)
	var failed, progress atomic.Bool
	for _, q := range c.queues(ctx, d) {
		g.Go(func() error {
			for _, i := range q.lines {
				if failed.Load() { // the next call would probably fail too
					return nil
				}
				id := stripe.Identifier(d.ledger, c.cfg.Tenant, d.batch, uint64(i))
				l := d.lines[i]
				problem, err := c.check(&l, w.out.Begun, q.periodStart)
				if problem == "" && err == nil {
					problem, err = c.send(ctx, id, &l)
				}
				if err != nil {
					failed.Store(true)
					return err
				}
				d.answer(i, id, problem, &l)
				progress.Store(true)
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		if progress.Load() { // back off only while nothing gets through
			c.failures = 0
		}
		return err
	}
	slices.SortFunc(d.problems, func(a, b kind.StripeProblem) int { return int(a.Place) - int(b.Place) })
	return c.cfg.Commit(ctx, kind.StripeSent, &kind.StripeSentBody{Batch: d.batch, Problems: d.problems})
}

// queues groups the unanswered lines, in the order of the batch.
func (c *Courier) queues(ctx context.Context, d *delivery) (queues []*queue) {
	byMeter := make(map[[2]string]*queue)
	starts := make(map[string]func() (int64, error))
	for i, l := range d.lines {
		if d.done[i] {
			continue
		}
		if starts[l.Stripe] == nil {
			starts[l.Stripe] = sync.OnceValues(func() (int64, error) { return c.periodStart(ctx, l.Stripe) })
		}
		key := [2]string{l.Stripe, l.Event}
		if byMeter[key] == nil {
			byMeter[key] = &queue{periodStart: starts[l.Stripe]}
			queues = append(queues, byMeter[key])
		}
		byMeter[key].lines = append(byMeter[key].lines, i)
	}
	return queues
}

// answer notes what became of a line; left is what of it is still to be done if there is a problem.
func (d *delivery) answer(i int, id, problem string, left *kind.StripeLine) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.done[i] = true
	if problem != "" {
		d.problems = append(d.problems, kind.StripeProblem{
			Reason: clip(problem, kind.MaxStripeReason), Identifier: id, Line: left, Place: uint64(i),
		})
	}
}

// send has Stripe count one line. A problem is final; after an error the line may have been counted or not, and is sent again. What l was to
// cancel is taken out of it once that is done: a person who sends the rest again could not have it canceled twice.
func (c *Courier) send(ctx context.Context, id string, l *kind.StripeLine) (problem string, err error) {
	if l.Cancels != "" {
		if err = c.cfg.API.Cancel(ctx, l.Event, l.Cancels, id); err == nil {
			l.Cancels = ""
		}
	}
	if err == nil && l.Value != 0 {
		err = c.cfg.API.Record(ctx, id, l)
	}
	if reason, final := Final(err); final {
		return reason, nil
	}
	if err == nil {
		c.sent.Add(1)
	}
	return "", err
}
