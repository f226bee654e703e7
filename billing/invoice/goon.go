package invoice

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/creto-systems/creto/meter/price"
)

// StepBilled is the step of an item that takes off what earlier invoices of the month have billed.
const StepBilled = "billed before"

// goOn makes an invoice begin where the earlier ones of its month ended, and takes what those came to off its lots.
func (d *Draft) goOn(inv *Invoice, p Period, lots []*lot) ([]*lot, error) {
	billed := d.terms.Billed
	if d.costs != nil {
		return nil, errors.New("costs cannot be split for a partly billed period")
	}
	if inv.From != billed.From {
		return nil, fmt.Errorf("the log begins at %s, and the month's first invoice at %s", inv.From, billed.From)
	}
	until := time.Unix(0, d.until)
	if !until.After(p.From) || !until.Before(p.To) {
		return nil, fmt.Errorf("read terms: already billed until %s, which is outside the log's period", billed.To)
	}
	inv.From = until.UTC().Format(time.RFC3339Nano)
	var was Invoice
	earlier, err := d.before.lots(&was, Period{From: p.From, To: until})
	if err != nil {
		return nil, err
	}
	for _, u := range was.Unpriced {
		i := slices.IndexFunc(inv.Unpriced, func(x Unknown) bool { return x.Meter == u.Meter && maps.Equal(x.Of, u.Of) })
		if i < 0 {
			continue // it was taken back since, and was in no sum
		}
		x := &inv.Unpriced[i]
		x.Units, x.Events = price.MustParse(x.Units).Sub(price.MustParse(u.Units)).String(), x.Events-min(x.Events, u.Events)
		if x.Events == 0 {
			inv.Unpriced = slices.Delete(inv.Unpriced, i, i+1)
		}
	}
	return d.withoutBilled(lots, earlier)
}

// subtract leaves of a charge's shares what was used since an earlier invoice. Less than nothing was, where the ledger took back usage that
// is on that one.
func (c *charged) subtract(was *charged) {
	if c.shares == nil {
		c.shares = make(map[groupKey]*share)
	}
	for k, old := range was.shares {
		s := c.shares[k]
		if s == nil {
			s = new(share)
			c.shares[k] = s
		}
		s.units, s.events = s.units.Sub(old.units), s.events-min(s.events, old.events)
		if s.units.IsZero() && s.events == 0 {
			delete(c.shares, k)
		}
	}
	c.included = c.included.Sub(was.included)
}
