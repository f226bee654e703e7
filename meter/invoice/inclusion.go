package invoice

import (
	"slices"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// Inclusion is all the included units of an invoice. No meter is in both lists.
type Inclusion struct {
	Included   []Included  `json:"included,omitempty"`
	Allowances []Allowance `json:"allowances,omitempty"`
}

// SameUnits reports whether two inclusions have the same units for the same times, however many
// of them are used.
func (x Inclusion) SameUnits(y Inclusion) bool {
	return slices.Equal(x.Included, y.Included) && slices.EqualFunc(x.Allowances, y.Allowances, func(a, b Allowance) bool {
		return a.SamePeriod(b) && a.Units == b.Units && a.From.Equal(b.From) && a.To.Equal(b.To)
	})
}

// applyTo returns a copy of t with these included units. It leaves the part that was billed before.
func (x Inclusion) applyTo(t Terms) Terms {
	t.Included, t.Allowances = x.Included, nil
	return *t.WithAllowances(x.Allowances)
}

// InclusionChange is an issued invoice's included units at the start and at the end of the period
// that adjusts it.
type InclusionChange struct {
	Before Inclusion `json:"before"`
	After  Inclusion `json:"after"`
}

// SettlesChange reports whether a is the adjustment for a subscription change that altered the
// earlier invoice's included units. It needs no reversed usage, and can also be a charge. a may be nil.
func (a *Adjustment) SettlesChange() bool {
	return a != nil && a.Inclusion != nil && !a.Inclusion.Before.SameUnits(a.Inclusion.After)
}

// ChangePrefix starts the name of a line that settles a subscription change.
const ChangePrefix = "subscription change: included units of "

// drawLate takes from a fund what an earlier invoice would have drawn with fewer included units.
// What the fund no longer has is overage.
func (a *account) drawLate(b *price.Book, r Return) error {
	var zero price.Decimal
	inTerm := price.Shortfall(zero, r.Spent)
	due := inTerm.Add(price.Shortfall(zero, r.Rolled))
	n := price.Min(a.Closing, due)
	a.Closing, a.Drawn = a.Closing.Sub(n), a.Drawn.Add(n)
	a.Spent = a.Spent.Add(price.Min(n, inTerm))
	a.Over = a.Over.Add(price.Shortfall(zero, r.Over)) // the line's price has its surcharge
	rest := due.Sub(n)
	if !a.fund.is(kind.Postpaid) { // the line's price leaves out what credit pays for
		a.surcharge = a.surcharge.Add(rest)
	}
	if a.fund.is(kind.Wallet) || rest.IsZero() {
		return nil
	}
	return a.exceed(b, rest)
}
