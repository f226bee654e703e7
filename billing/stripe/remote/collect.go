package remote

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/stripe"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/kind"
)

const (
	paymentsPerStep = 4    // reconciled concurrently; usage waits meanwhile
	pollRows        = 1000 // PaymentIntents that one step of a poll examines
	pollEvery       = time.Hour
	// pollWindow is how long after its last change a payment is polled. Later changes need a webhook.
	pollWindow = 180 * 24 * time.Hour
)

// collector is the leader's schedule for payments. Losing it only repeats lookups.
type collector struct {
	retries map[string]retry // of queued invoices, by number

	// A poll finds changes whose webhook was lost. It reads the payments that await a result, and
	// once a day all recent ones.
	nextPoll, nextFull time.Time
	polling, full      bool
	after              string // last PaymentIntent that the poll has examined
	pollFailures       int    // in a row
}

type retry struct {
	failures int
	at       time.Time
}

// failures returns the longest run of failed attempts.
func (s *collector) failures() int {
	n := s.pollFailures
	for _, r := range s.retries {
		n = max(n, r.failures)
	}
	return n
}

// collect reconciles a few payments. One that fails delays neither usage nor other payments.
func (c *Courier) collect(ctx context.Context) (more bool, err error) {
	var batch []*payment
	err = c.at(func(_ *ledger.Snapshot, _ ledger.Tenant, v ledger.View) error {
		if batch = c.queuedPayments(v); len(batch) == 0 {
			batch = c.polledPayments(v)
		}
		return nil
	})
	if err != nil {
		return false, err
	}
	states, errs := make([]kind.PaymentState, len(batch)), make([]error, len(batch))
	var wg sync.WaitGroup
	for i, p := range batch {
		wg.Go(func() { states[i], errs[i] = p.reconcile(ctx) })
	}
	wg.Wait()
	for i, p := range batch {
		err := errs[i]
		if err == nil && (p.queued != 0 || states[i] != p.invoice.Payment.State) {
			err = c.cfg.Commit(ctx, kind.StripePayment, &kind.StripePaymentBody{Number: p.number, Version: p.version, Queued: p.queued, State: states[i]})
		}
		if errors.Is(err, errInvoiceChanged) {
			err = nil // it is still queued
		}
		c.reschedule(p, err)
		if err != nil && ctx.Err() == nil {
			c.cfg.Logger.WarnContext(ctx, "stripe: cannot update a payment; retrying", "tenant", c.cfg.Tenant.String(), "invoice", p.number, "err", err)
		}
		// A poll takes one step per idle period, to stay well below Stripe's rate limit.
		more = more || err == nil && p.queued != 0
	}
	return more, nil
}

// reschedule records the result of a reconciliation.
func (c *Courier) reschedule(p *payment, err error) {
	switch s := &c.collector; {
	case err == nil:
		delete(s.retries, p.number)
		s.pollFailures = 0
	case p.queued == 0:
		if s.pollFailures++; s.full {
			s.nextFull = s.nextPoll
		}
	default:
		if s.retries == nil {
			s.retries = make(map[string]retry)
		}
		before := s.retries[p.number].failures
		s.retries[p.number] = retry{before + 1, c.cfg.Now().Add(pause(before, err))}
	}
}

// queuedPayments returns the next payments that are due, at most one for each Stripe customer.
func (c *Courier) queuedPayments(v ledger.View) (batch []*payment) {
	s, now := &c.collector, c.cfg.Now()
	var due []string
	empty := true
	v.Scan(billing.TablePaymentQueue, nil, nil, false, func(key, _ []byte) bool {
		if empty = false; !now.Before(s.retries[string(key)].at) {
			due = append(due, string(key))
		}
		return len(due) < paymentsPerStep
	})
	if empty {
		s.retries = nil // a commit that timed out may have succeeded
	}
	for _, number := range due {
		p := c.loadPayment(v, number)
		if !slices.ContainsFunc(batch, func(other *payment) bool { return other.invoice.Payment.Customer == p.invoice.Payment.Customer }) {
			batch = append(batch, p)
		}
	}
	return batch
}

// polledPayments starts a poll if one is due, and returns the payments to read now.
func (c *Courier) polledPayments(v ledger.View) (batch []*payment) {
	s, now := &c.collector, c.cfg.Now()
	if s.nextPoll.IsZero() {
		s.nextPoll = now.Add(firstSweep)
	}
	if !s.polling {
		if now.Before(s.nextPoll) {
			return nil
		}
		s.after, s.nextPoll, s.pollFailures = "", now.Add(pollEvery), 0
		if s.full = !now.Before(s.nextFull); s.full {
			s.nextFull = now.Add(sweepEvery)
		}
	}
	rows := 0
	s.polling = false
	stripe.ScanIntents(v, s.after, func(id, number string) bool {
		p := c.loadPayment(v, number)
		state := p.invoice.Payment.State
		waiting := state.Status == kind.PaymentProcessing || state.Status == kind.PaymentRequiresAction
		recent := now.Sub(time.Unix(0, p.invoice.Payment.Updated)) < pollWindow
		if state.Intent == id && p.queued == 0 && state.Status != kind.PaymentCanceled && recent && (waiting || s.full) {
			batch = append(batch, p)
		}
		rows++
		s.after, s.polling = id, len(batch) == paymentsPerStep || rows == pollRows
		return !s.polling
	})
	return batch
}
