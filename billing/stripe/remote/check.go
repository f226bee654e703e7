package remote

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/billing/stripe"
	"github.com/creto-systems/creto/meter/kind"
)

// meterTTL is how long the list of Stripe's meters is reused. A meter's settings cannot change,
// but it can be replaced.
const meterTTL = 10 * time.Minute

// meterCache holds the active meters at Stripe.
type meterCache struct {
	active  map[string]billingMeter // by event name; nil if the key cannot read them
	expires time.Time
}

// fault returns why Stripe would not add up the events of a name, or "" if no reason is known.
func (c *meterCache) fault(event string) string {
	m, found := c.active[event]
	switch {
	case c.active == nil:
		return ""
	case !found:
		return "Stripe has no active meter with this event name"
	case m.Window != "":
		return fmt.Sprintf("the Stripe meter is pre-aggregated and keeps one event per %s: create a raw meter", m.Window)
	case m.Aggregation.Formula != "sum":
		return fmt.Sprintf("the Stripe meter aggregates by %s: create one that uses sum", m.Aggregation.Formula)
	case m.Customer.Key != "stripe_customer_id" || m.Value.Key != "value":
		return "the Stripe meter has custom payload keys: create one that uses stripe_customer_id and value"
	}
	return ""
}

// loadMeters refreshes the cache if it is old or would fail a line, which an operator may be
// resending after fixing the meter.
func (c *Courier) loadMeters(ctx context.Context, d *delivery) error {
	now := c.cfg.Now()
	fails := func(l kind.StripeLine) bool { return c.meters.fault(l.Event) != "" }
	if now.Before(c.meters.expires) && !slices.ContainsFunc(d.lines, fails) {
		return nil
	}
	active, err := c.cfg.API.activeMeters(ctx)
	if unreadable(err) {
		c.cfg.Logger.WarnContext(ctx, "stripe: cannot read meters, so their settings are not checked; give the key read access to meters",
			"tenant", c.cfg.Tenant.String(), "err", err)
	} else if err != nil {
		return err
	}
	c.meters = meterCache{active: active, expires: now.Add(meterTTL)}
	return nil
}

// periodStart returns the start of a customer's current billing period, or 0 if it is unknown.
func (c *Courier) periodStart(ctx context.Context, customer string) (int64, error) {
	start, err := c.cfg.API.periodStart(ctx, customer)
	if unreadable(err) {
		c.cfg.Logger.WarnContext(ctx, "stripe: cannot read a customer's billing period; check that the key has read access to subscriptions",
			"tenant", c.cfg.Tenant.String(), "customer", customer, "err", err)
		return 0, nil
	}
	return start, err
}

// expired reports whether Stripe may have forgotten the identifiers of a batch. Sent again, a line
// could then count twice.
func (c *Courier) expired(begun int64) bool {
	return c.cfg.Now().Sub(time.Unix(0, begun)) > stripe.Memory
}

// check returns why a line must not be sent, or "" if Stripe would bill it correctly. begun is the
// time of its batch.
func (c *Courier) check(l *kind.StripeLine, begun int64, periodStart func() (int64, error)) (problem string, err error) {
	age := c.cfg.Now().Sub(time.Unix(l.Time, 0))
	switch {
	case c.expired(begun):
		return "no answer within a day: look at Stripe whether it was counted", nil
	case l.Value == 0: // only a cancellation
		return "", nil
	case l.Value > maxValue || l.Value < -maxValue:
		return "the value has more than 15 digits, which Stripe does not take", nil
	case age > oldest && l.Value < 0:
		return "not sent: it takes back usage that is older than 35 days; issue a credit note", nil
	case age > oldest:
		return "older than 35 days, which Stripe does not take", nil
	}
	if fault := c.meters.fault(l.Event); fault != "" {
		return fault, nil
	}

	// Stripe accepts events for a finalized invoice and bills them nowhere. A negative line may
	// also span a renewal, so it is checked at any age.
	late := age >= c.cfg.Grace
	if !late && l.Value > 0 {
		return "", nil
	}
	start, err := periodStart()
	if err != nil || start == 0 && !late || start != 0 && l.Time >= start {
		return "", err
	}
	// An earlier attempt, perhaps by another leader, may have passed this check and lost its answer.
	passedUntil := time.Unix(start, 0)
	if end := time.Unix(l.Time, 0).Add(c.cfg.Grace); (l.Value > 0 || start == 0) && end.After(passedUntil) {
		passedUntil = end
	}
	attempted := time.Unix(0, begun).Before(passedUntil)
	switch {
	case l.Value < 0 && attempted:
		return "unconfirmed, and its billing period may have ended: issue a credit note unless Stripe counted it", nil
	case l.Value < 0:
		return "not sent: it takes back usage whose billing period may have ended; issue a credit note", nil
	case attempted:
		return "unconfirmed when the grace period ended: resend it unless Stripe counted it", nil
	}
	return "not sent: older than the grace period, so its invoice may be final; resend it to bill it in the current period", nil
}
