package invoice

import "slices"

// Inclusion is what subscriptions contribute to the price of an invoice's usage. No meter is in both lists.
type Inclusion struct {
	Included   []Included  `json:"included,omitempty"`
	Allowances []Allowance `json:"allowances,omitempty"`
	Subscribed bool        `json:"subscribed,omitempty"` // see Terms
}

// Inclusion returns that of the terms.
func (t *Terms) Inclusion() Inclusion { return Inclusion{t.Included, t.Allowances, t.Subscribed} }

// SameUnits reports whether two inclusions have the same units for the same times, however many
// of them are used, and make the same fixed prices due.
func (x Inclusion) SameUnits(y Inclusion) bool {
	return x.Subscribed == y.Subscribed && slices.Equal(x.Included, y.Included) && slices.EqualFunc(x.Allowances, y.Allowances, func(a, b Allowance) bool {
		return a.SamePeriod(b) && a.Units == b.Units && a.From.Equal(b.From) && a.To.Equal(b.To)
	})
}

// applyTo returns a copy of t with these included units. It leaves the part that was billed before.
func (x Inclusion) applyTo(t Terms) Terms {
	t.Included, t.Allowances, t.Subscribed = x.Included, nil, x.Subscribed
	return *t.WithAllowances(x.Allowances)
}

// InclusionChange is an issued invoice's included units at the start and at the end of the period
// that adjusts it.
type InclusionChange struct {
	Before Inclusion `json:"before"`
	After  Inclusion `json:"after"`
}

// SettlesChange reports whether a is the adjustment for a subscription change that altered the
// earlier invoice's included units, or takes one back. It needs no reversed usage, and can also be a
// charge. a may be nil.
func (a *Adjustment) SettlesChange() bool {
	return a != nil && (a.TakesBack || a.Inclusion != nil && !a.Inclusion.Before.SameUnits(a.Inclusion.After))
}

// Parts of the names of adjustments. The earlier invoice's number follows a prefix.
const (
	ChangePrefix   = "subscription change: included units of "
	ReversalPrefix = "reversed usage of "
	ReversalSuffix = ", and its reversed usage" // after a change
	RestatedSuffix = ", and its effect on later invoices"
)
