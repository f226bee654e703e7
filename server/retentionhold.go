package server

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/creto-systems/creto/billing/invoiceapi"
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

// limit sets the hold of a step of pruning, unless the step has to wait.
func (rounds billingHolds) limit(ctx context.Context, invoices invoiceapi.Server, c retentionStep, now int64) (ready bool, err error) {
	key := holdKey{c.Tenant, c.Class}
	if round := rounds[key]; now < round.until {
		c.Hold = round.hold
		return round.hold != nil, nil
	}
	delete(rounds, key)
	if c.Hold, err = invoices.Hold(ctx, c.Tenant, c.Class, now-int64(c.days)*int64(24*time.Hour)); err != nil {
		rounds[key] = holdRound{until: now + int64(holdRetry)}
		return false, err
	}
	if c.Hold != nil {
		rounds[key] = holdRound{c.Hold, now + int64(holdEvery)}
	}
	return true, nil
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
