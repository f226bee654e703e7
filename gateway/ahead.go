package gateway

import (
	"context"
	"errors"
	"time"

	"github.com/creto-systems/creto/gateway/outage"
	"github.com/creto-systems/creto/gateway/spares"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/meter/kind"
)

// maxPromptGrowth is the most tokens that a spare adds to a quarter of the last prompt.
const maxPromptGrowth = 32 << 10

// sparePool records the start of a call, and returns the pool of the calls that are like it, or nil.
func (g *Gateway) sparePool(x *exchange, t target) *spares.Pool {
	if g.spares == nil || x.api.Counts() || len(x.request.HostedTools()) > 0 { // policy must see those tools
		return nil
	}
	if x.caller.run.Load() != 0 { // the ledger counts each of a run's reservations as a call
		return nil
	}
	key := spares.Key{Holder: &x.caller.spares, Target: t, Class: x.class}
	key.Session, key.Subagent = x.labels()
	return g.spares.Open(key)
}

// useSpare admits a call with a spare reservation. If both results are nil, the call needs a
// reservation of its own.
func (g *Gateway) useSpare(ctx context.Context, x *exchange, t target, p *spares.Pool, limits wire.Limits, keys []wire.Key, limiter *outage.Limiter) (*grant, *wire.Error) {
	if p == nil {
		return nil, nil
	}
	limits.History.SetCounts(keys, g.spares.Counts(p, keys))
	b := g.books.current.Load()
	q, refused := b.quote(t, x.request, limits)
	if refused != nil || q.reservation.Estimated {
		return nil, nil
	}
	s := g.spares.Take(ctx, p, q.reservation)
	if s == nil {
		return nil, nil
	}
	x.hasSpare = true
	cautious, refused := limiter.AwaitService(ctx, q.reservation)
	if refused == nil && !cautious {
		refused = g.checkToolResults(ctx, x)
	}
	if refused == nil && !cautious {
		g.screen(ctx, x, t, s.ID) // the attempt acts on the verdict
	}
	x.hasSpare = false
	wanted := refused == nil && !cautious
	if wanted {
		if err := g.accounting.NoteUse(s.ID, s.Reserved); err != nil {
			g.warnOnce("cannot write to data_dir, so calls do not use their spare reservations", "err", errors.Unwrap(err))
			wanted = false
		}
	}
	if !g.spares.Use(s, wanted) { // those checks can take long
		return nil, refused
	}
	offer := newGrant(x, b, q, limits)
	offer.id, offer.reserved, offer.free = s.ID, s.Reserved, s.Free
	offer.pool, offer.sent = p, time.Now().UnixNano()
	return offer, nil
}

// nextCall returns the reservation that the caller's next turn is likely to fit in, or nil if it
// should have none.
func (g *grant) nextCall() *kind.CallReserveBody {
	q, next := g.quote, *g.quote.reservation
	if g.pool == nil || g.tight || next.Estimated { // a lowered output limit means a tight budget
		return nil
	}
	input := q.bounds.Input
	input = max(input, min(input+input/4+min(2*input, maxPromptGrowth), g.limits.ContextWindow))
	var err error
	if next.MaxCost, err = q.cost(input, q.bounds.Output); err != nil {
		return nil
	}
	next.Bounds = q.quantities(input)
	return &next
}

// checkSpares asks the ledger which spares the events since the last check have outdated.
func (g *Gateway) checkSpares(ctx context.Context) {
	defer g.spares.Sweep()
	err := g.spares.Check(ctx, g.client, g.tenant, g.accounting.Replica())
	if err != nil && g.health.diagnose(err) != ledgerDown { // the gateway has lost its own access
		g.spares.Suspend()
	}
}
