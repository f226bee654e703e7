package remote

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/billing/stripe"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/logquery"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

const (
	sweepEvery = 24 * time.Hour
	// firstSweep is the delay after an election. It covers what the last leader left undone, without
	// a sweep for each of several elections in a row.
	firstSweep = 10 * time.Minute
	sweepGap   = time.Minute // least time between the starts of two sweeps
	sweepStep  = 4           // customers per step; usage waits meanwhile
)

// sweep is the leader's pass over all customers' entitlements. It finds changes whose webhook was
// lost or named no customer, and writes to the log only when it finds one.
type sweep struct {
	next    time.Time // when the next pass starts; zero before the first step
	started time.Time // of the last pass
	running bool
	after   nhi.ID // last customer that the pass has checked
	read    uint64 // notices before this leaf have been read

	failures   int // in a row
	retryAfter time.Time
}

// refresh advances the sweep. more reports whether it has work left.
func (c *Courier) refresh(ctx context.Context, features []kind.StripeFeature) (more bool) {
	s := &c.sweep
	if len(features) == 0 {
		*s = sweep{}
		return false
	}
	if c.cfg.Now().Before(s.retryAfter) {
		return false
	}
	customers, err := c.nextCustomers()
	for i := 0; i < len(customers) && err == nil; i++ {
		s.after = customers[i].Customer // one that fails must not block the others
		err = c.compare(ctx, &customers[i], features)
	}
	if err == nil {
		s.failures = 0
		return len(customers) > 0
	}
	wait := pause(s.failures, err)
	s.failures++
	s.retryAfter = c.cfg.Now().Add(wait)
	s.schedule(c.cfg.Now().Add(time.Hour)) // for the customer that was skipped
	if ctx.Err() == nil {
		c.cfg.Logger.WarnContext(ctx, "stripe: cannot refresh entitlements", "tenant", c.cfg.Tenant.String(), "err", err, "wait", wait)
	}
	return false
}

// schedule makes the next pass start no later than at.
func (s *sweep) schedule(at time.Time) {
	if at.Before(s.next) {
		s.next = at
	}
}

// nextCustomers starts a pass if one is due, and returns the customers to check now.
func (c *Courier) nextCustomers() (customers []stripe.Entitled, err error) {
	s, now := &c.sweep, c.cfg.Now()
	err = c.at(func(snap *ledger.Snapshot, t ledger.Tenant, v ledger.View) error {
		if s.next.IsZero() {
			s.next, s.read = now.Add(firstSweep), v.NextIndex()
		}
		asked, err := asksForSweep(snap, t, s.read, v.NextIndex())
		if err != nil {
			return err
		}
		if s.read = v.NextIndex(); asked {
			s.schedule(s.started.Add(sweepGap))
		}
		if !s.running && !now.Before(s.next) {
			s.running, s.started, s.next, s.after = true, now, now.Add(sweepEvery), nhi.ID{}
		}
		if s.running {
			customers = stripe.ListEntitled(v, s.after, sweepStep)
			s.running = len(customers) > 0
		}
		return nil
	})
	return customers, err
}

// asksForSweep reports whether a notice in the leaves [from, to) names no customer or problem.
func asksForSweep(snap *ledger.Snapshot, t ledger.Tenant, from, to uint64) (bool, error) {
	if from >= to {
		return false, nil
	}
	q := ledger.Query{Kind: kind.StripeNotice, FromIndex: from, ToIndex: to}
	for e, err := range logquery.Events(snap, t.Slot, q) {
		if err != nil {
			return false, err
		}
		ev, err := nhi.DecodeEvent(e.Payload)
		if err != nil {
			return false, fmt.Errorf("read leaf %d: %w", e.Index, err)
		}
		b, err := kind.DecodeStripeNoticeBody(ev.Body)
		if err == nil && e.Leaf.Outcome.Code.Accepted() && b.Customer == "" && len(b.Problems) == 0 {
			return true, nil
		}
	}
	return false, nil
}

// compare raises a notice if Stripe's answer differs from the recorded one. The notice triggers
// the usual lookup, which is safe against concurrent changes.
func (c *Courier) compare(ctx context.Context, e *stripe.Entitled, features []kind.StripeFeature) error {
	keys, err := c.cfg.API.Entitlements(ctx, e.Stripe)
	_, refused := Final(err)
	if err != nil && !refused {
		return err
	}
	if refused == (e.Problem != "") && (refused || slices.Equal(mapped(features, keys), e.Features)) {
		return nil
	}
	id := stripe.NoticeID(fmt.Sprint("entitlements ", e.Customer, e.Wanted))
	return c.cfg.Commit(ctx, kind.StripeNotice, &kind.StripeNoticeBody{ID: id, Customer: e.Stripe})
}
