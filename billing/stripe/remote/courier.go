package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/billing/stripe"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

const (
	senders   = 16      // meter events under way at one time: Stripe takes 1,000 a second
	questions = 16      // customers that are asked about before anything else happens
	readAhead = 20_000  // leaves that are read at a time
	idleSpan  = 500_000 // leaves without usage after which the log notes how far it was read

	idleTime  = time.Second // between two looks at the log
	firstWait = time.Second // after a failure; doubled by each that follows
	lastWait  = time.Minute
)

// Log is what a Courier reads: the state of its own node.
type Log interface {
	Read() (*ledger.Snapshot, error)
}

// Body is that of an event.
type Body interface{ Encode() ([]byte, error) }

// Config is what a Courier needs. All fields but AwaitBackup and Grace are required.
type Config struct {
	Tenant  nhi.ID
	Log     Log
	Leading func() bool // whether this node is to do it; another one may believe so, too, for a while
	// Commit signs an event of the tenant's log in the node's name and returns once it has taken effect, or why it has not.
	Commit func(ctx context.Context, kind string, body Body) error
	// AwaitBackup reports whether the backups have all committed invoices and payments, after a short
	// wait. It is nil for a cluster without backups.
	AwaitBackup func(context.Context) bool
	API         *Client
	Every       time.Duration // how long usage is added up before it is sent
	// Grace is how long after the end of a billing period Stripe finalizes the invoice. Zero means
	// DefaultGrace.
	Grace  time.Duration
	Now    func() time.Time
	Logger *slog.Logger
}

// Courier carries a tenant's usage to Stripe, and its customers' entitlements back. It also collects
// invoices. Run and Step are for one goroutine, Stats for all.
type Courier struct {
	cfg      Config
	tally    *stripe.Tally
	delivery *delivery
	alone    bool   // it was said that there is no such tenant
	answered uint64 // Outbox.Wanted up to which nobody waits for entitlements
	failures int    // to hand over usage, in a row

	// Questions wait by themselves, so that one without an answer holds up neither usage nor, since the next are those behind it, the others.
	behind   nhi.ID    // customer that there was no answer about
	unsaid   int       // questions without an answer, since all had one
	askAfter time.Time // none is asked before

	meters    meterCache
	sweep     sweep
	collector collector

	sent  atomic.Uint64
	stats atomic.Pointer[Stats]
}

// Stats say how a Courier does. They are zero while its node does not lead.
type Stats struct {
	Failures  int           // calls of Stripe's API in a row that did not succeed
	Lag       time.Duration // age of the oldest usage that has no answer
	Problems  uint64        // that nobody has resolved
	GraceUsed float64       // Lag as a fraction of the grace period
}

// New returns a Courier.
func New(c Config) *Courier {
	c.Grace = cmp.Or(c.Grace, DefaultGrace)
	c.Every = min(c.Every, c.Grace/4) // leave most of the grace period for retries
	co := &Courier{cfg: c}
	co.stats.Store(new(Stats))
	return co
}

// Stats returns how it does now.
func (c *Courier) Stats() Stats { return *c.stats.Load() }

// Sent is how many meter events Stripe has taken from this process.
func (c *Courier) Sent() uint64 { return c.sent.Load() }

// Run works while the node leads, until ctx ends.
func (c *Courier) Run(ctx context.Context) error {
	for {
		wait := idleTime
		if c.cfg.Leading() {
			more, err := c.Step(ctx)
			switch {
			case errors.Is(err, ledger.ErrNotFound) || errors.Is(err, ledger.ErrNoLedger):
				if wait = min(wait, c.cfg.Every); !c.alone { // it may be made later, or the configuration is wrong
					c.cfg.Logger.WarnContext(ctx, "stripe: the tenant does not exist", "tenant", c.cfg.Tenant.String())
				}
				c.alone = true
			case err != nil && ctx.Err() == nil:
				wait = pause(c.failures, err)
				c.failures++
				c.cfg.Logger.WarnContext(ctx, "stripe: it is tried again", "tenant", c.cfg.Tenant.String(), "err", err, "wait", wait)
			case more:
				wait, c.failures = 0, 0
			default:
				wait, c.failures = min(wait, c.cfg.Every), 0
			}
			s := c.Stats()
			s.Failures = c.failures + c.unsaid + c.sweep.failures + c.collector.failures()
			c.stats.Store(&s)
		} else {
			c.tally, c.delivery, c.answered, c.failures = nil, nil, 0, 0
			c.behind, c.unsaid, c.askAfter, c.sweep = nhi.ID{}, 0, time.Time{}, sweep{}
			c.collector = collector{}
			c.stats.Store(new(Stats))
		}
		timer := time.NewTimer(wait)
		select {
		case <-ctx.Done():
			timer.Stop()
			c.cfg.API.Close()
			return ctx.Err()
		case <-timer.C:
		}
	}
}

// pause is how long to wait after a failure that so many came before.
func pause(before int, err error) time.Duration {
	wait := min(firstWait<<min(before, 6), lastWait)
	if e, ok := errors.AsType[*Error](err); ok {
		wait = max(wait, e.After)
	}
	return wait
}

// Step does what is due. more says that there is something else to do at once.
func (c *Courier) Step(ctx context.Context) (more bool, err error) {
	w, err := c.look()
	if err != nil || w.out == nil {
		return false, err
	}
	asked := c.ask(ctx, w)
	collected, err := c.collect(ctx)
	if err != nil {
		return false, err
	}
	if w.out.Batch != 0 {
		more, err = true, c.deliver(ctx, w)
	} else {
		more, err = c.read(ctx, w.out)
	}
	c.observe(w.out)
	if err == nil && !more && !asked { // usage and known changes come first
		more = c.refresh(ctx, w.features)
	}
	return more || asked || collected, err
}

// work is what the log says is to be done.
type work struct {
	out      *stripe.Outbox // nil: the tenant is not connected
	due      []stripe.Question
	features []kind.StripeFeature
}

// look reads what is to be done. No snapshot is open while Stripe is talked with.
func (c *Courier) look() (w work, err error) {
	err = c.at(func(snap *ledger.Snapshot, t ledger.Tenant, v ledger.View) error {
		out, ok := stripe.LookupOutbox(v)
		if !ok {
			return nil
		}
		w.out = out
		if out.Wanted > c.answered {
			if w.due = stripe.Due(v, c.behind, questions); len(w.due) == 0 {
				w.due = stripe.Due(v, nhi.ID{}, questions)
			}
		}
		conn, _, _ := stripe.LookupConnection(v, versions.Latest)
		w.features = conn.Features
		if out.Batch == 0 {
			c.delivery = nil
		} else if c.delivery == nil || c.delivery.batch != out.Batch {
			b, err := stripe.ReadBatch(snap, t, out.Batch)
			if err != nil {
				return err
			}
			c.delivery = &delivery{batch: out.Batch, ledger: snap.LedgerID(), lines: b.Lines, done: make([]bool, len(b.Lines))}
		}
		return nil
	})
	return w, err
}

// at calls fn with the state of now.
func (c *Courier) at(fn func(*ledger.Snapshot, ledger.Tenant, ledger.View) error) error {
	snap, err := c.cfg.Log.Read()
	if err != nil {
		return err
	}
	defer snap.Close()
	t, err := snap.Tenant(c.cfg.Tenant)
	if err != nil {
		return err
	}
	v, err := snap.View(t)
	if err != nil {
		return err
	}
	return ledger.Guard(func() error { return fn(snap, t, v) })
}

func (c *Courier) observe(out *stripe.Outbox) {
	s := c.Stats()
	s.Problems, s.Lag = out.Problems, 0
	since := out.Begun
	if c.tally != nil && since == 0 {
		since = c.tally.Since()
	}
	if out.Batch != 0 {
		// A batch of a backlog holds usage that is older than the batch.
		for i, l := range c.delivery.lines {
			if !c.delivery.done[i] && l.Value > 0 {
				since = min(since, l.Time*int64(time.Second))
			}
		}
	}
	if since != 0 {
		s.Lag = max(0, c.cfg.Now().Sub(time.Unix(0, since)))
	}
	s.GraceUsed = float64(s.Lag) / float64(c.cfg.Grace)
	c.stats.Store(&s)
}

// ask lets the log know what customers are entitled to. more says that there may be others to ask about.
func (c *Courier) ask(ctx context.Context, w work) (more bool) {
	if len(w.due) == 0 {
		c.answered, c.unsaid = w.out.Wanted, 0
		return false
	}
	if c.cfg.Now().Before(c.askAfter) {
		return false
	}
	for _, q := range w.due {
		if err := c.question(ctx, q, w.features); err != nil {
			wait := pause(c.unsaid, err)
			c.behind, c.askAfter = q.Customer, c.cfg.Now().Add(wait)
			c.unsaid++
			if ctx.Err() == nil {
				c.cfg.Logger.WarnContext(ctx, "stripe: a customer's entitlements are not known, and asked for again",
					"tenant", c.cfg.Tenant.String(), "customer", q.Customer.String(), "err", err, "wait", wait)
			}
			return false
		}
	}
	return true
}

// question asks what one customer is entitled to.
func (c *Courier) question(ctx context.Context, q stripe.Question, features []kind.StripeFeature) error {
	b := &kind.StripeEntitledBody{Customer: q.Customer, Asked: q.Because}
	keys, err := c.cfg.API.Entitlements(ctx, q.Stripe)
	if reason, final := Final(err); final {
		b.Problem = clip(reason, kind.MaxStripeReason)
	} else if err != nil {
		return err
	}
	b.Features = mapped(features, keys)
	return c.cfg.Commit(ctx, kind.StripeEntitled, b)
}

// mapped returns the lookup keys that have a quota, sorted.
func mapped(features []kind.StripeFeature, keys []string) (out []string) {
	for _, f := range features {
		if slices.Contains(keys, f.Key) {
			out = append(out, f.Key)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// read adds up what comes, and puts it into the log when it is time to send it.
func (c *Courier) read(ctx context.Context, out *stripe.Outbox) (more bool, err error) {
	var full bool
	var notices []*kind.StripeNoticeBody
	err = c.at(func(snap *ledger.Snapshot, t ledger.Tenant, v ledger.View) (err error) {
		if c.tally == nil || c.tally.Batch().From != out.Next {
			c.tally = stripe.NewTally(t, out.Next)
			c.tally.Span = max(c.cfg.Every, time.Minute)
		}
		more, full, err = c.tally.Read(snap, readAhead)
		notices = slices.DeleteFunc(c.tally.TakeNotices(), func(n *kind.StripeNoticeBody) bool { return stripe.Noticed(v, n.ID) })
		return err
	})
	for i := 0; i < len(notices) && err == nil; i++ {
		err = c.cfg.Commit(ctx, kind.StripeNotice, notices[i])
	}
	if err != nil {
		c.tally = nil
		return false, fmt.Errorf("add up usage: %w", err)
	}
	b, since := c.tally.Batch(), c.tally.Since()
	due := since != 0 && c.cfg.Now().Sub(time.Unix(0, since)) >= c.cfg.Every
	if !due && !full && !b.Lost && b.To-b.From < idleSpan {
		return more, nil
	}
	c.tally = nil // whether it is in the log or not is what the log says
	return true, c.cfg.Commit(ctx, kind.StripeBatch, b)
}
