package server

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
)

const (
	holdEvery = time.Hour   // of ledger time, between two computations of a tenant's billing hold
	holdRetry = time.Minute // after one has failed
)

// billingHolds gives each step of pruning its limit. A hold takes a look at every customer, so the
// steps of one round share it, and the next round waits. Only Server.retention uses it.
type billingHolds map[holdKey]holdRound

type holdKey struct {
	tenant nhi.ID
	class  ledger.RetentionClass
}

type holdRound struct {
	hold  *ledger.BillingHold // nil once the round has ended
	until int64               // ledger time of the next round
}

// limit sets the hold of a step that prunes leaves older than some days. It returns false if the step
// has to wait.
func (s *Server) limit(ctx context.Context, rounds billingHolds, c *ledger.Command, days uint64) bool {
	key, now := holdKey{c.Tenant, c.Class}, s.now()
	if round := rounds[key]; now < round.until {
		c.Hold = round.hold
		return round.hold != nil
	}
	delete(rounds, key)
	var err error
	if c.Hold, err = s.invoices.Hold(ctx, c.Tenant, c.Class, now-int64(days)*int64(24*time.Hour)); err != nil {
		if ctx.Err() == nil {
			s.log.WarnContext(ctx, "pruning waits: cannot tell which usage invoices need", "tenant", c.Tenant, "err", err)
		}
		rounds[key] = holdRound{until: now + int64(holdRetry)}
		return false
	}
	if c.Hold != nil {
		rounds[key] = holdRound{c.Hold, now + int64(holdEvery)}
	}
	return true
}

// end ends a step's round until a time. A later step needs a new hold, because new events can have
// changed what is owed.
func (rounds billingHolds) end(c *ledger.Command, next int64) {
	if c.Hold != nil {
		rounds[holdKey{c.Tenant, c.Class}] = holdRound{until: next}
	}
}

// dropFinished forgets the holds of the rounds that have no further step, so that none is used later.
func (rounds billingHolds) dropFinished(steps []retentionStep) {
	maps.DeleteFunc(rounds, func(key holdKey, round holdRound) bool {
		return round.hold != nil && !slices.ContainsFunc(steps, func(s retentionStep) bool { return key == holdKey{s.Tenant, s.Class} })
	})
}

// waitsForBilling reports whether a recent step has pruned all of a class that no invoice needs.
func waitsForBilling(c ledger.Pruning, now int64) bool {
	return c.Hold.Since != 0 && now-c.Stepped < 2*int64(holdEvery)
}
