package price

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// A Grant is something that usage draws on before anything is owed: prepaid credits, included units, a committed amount. Units and
// money are both plain numbers here; one list of grants has one of them.
type Grant struct {
	ID   string
	Left Decimal
	// Priority: lower ones are drawn first.
	Priority int
	// Effective and Expires bound when it can be drawn; a zero time is no bound.
	Effective, Expires time.Time
	// Meters restricts what draws on it; empty is everything.
	Meters []string
	// Rolled marks what a former period left over, Gift what nobody paid for: both go first.
	Rolled, Gift bool
	// Renews is what the grant is worth again each time it recurs; nil if it does not.
	Renews *Decimal
}

// at reports whether the grant can be drawn on at an instant.
func (g *Grant) at(t time.Time) bool {
	return !g.Effective.After(t) && (g.Expires.IsZero() || g.Expires.After(t))
}

func (g *Grant) covers(meter string) bool {
	return len(g.Meters) == 0 || slices.Contains(g.Meters, meter)
}

// BurnOrder is in which grants are drawn: what is rolled over, then by priority, then gifts, then what fewer meters can use, then what
// ends first, then what began first. The id decides between equals, so the order is never open.
func BurnOrder(a, b Grant) int {
	return cmp.Or(
		first(a.Rolled, b.Rolled),
		cmp.Compare(a.Priority, b.Priority),
		first(a.Gift, b.Gift),
		cmp.Compare(width(a.Meters), width(b.Meters)),
		cmp.Compare(end(a.Expires), end(b.Expires)),
		a.Effective.Compare(b.Effective),
		strings.Compare(a.ID, b.ID),
	)
}

func first(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	default:
		return 1
	}
}

func width(meters []string) int {
	if len(meters) == 0 {
		return int(^uint(0) >> 1)
	}
	return len(meters)
}

func end(t time.Time) int64 {
	if t.IsZero() {
		return 1<<63 - 1
	}
	return t.Unix()
}

// Draw takes an amount that a meter used from the grants that can be drawn on at an instant. It returns all grants in the order in
// which they are drawn, and what none of them covers. The list given is not changed.
func Draw(grants []Grant, at time.Time, meter string, amount Decimal) (left []Grant, over Decimal) {
	left = slices.SortedStableFunc(slices.Values(grants), BurnOrder)
	over = amount
	for i := range left {
		g := &left[i]
		if !g.at(at) || !g.covers(meter) || g.Left.Sign() <= 0 || over.Sign() <= 0 {
			continue
		}
		taken := Min(g.Left, over)
		g.Left, over = g.Left.Sub(taken), over.Sub(taken)
	}
	return left, over
}

// Balance returns what can be drawn at an instant.
func Balance(grants []Grant, at time.Time) (total Decimal) {
	for _, g := range grants {
		if g.at(at) {
			total = total.Add(g.Left)
		}
	}
	return total
}

// Renew makes recurring grants whole again and lets them repay what was drawn beyond them.
func Renew(grants []Grant, at time.Time, over Decimal) (renewed []Grant, still Decimal) {
	renewed = slices.Clone(grants)
	for i := range renewed {
		if g := &renewed[i]; g.Renews != nil && g.at(at) {
			g.Left = *g.Renews
		}
	}
	return Draw(renewed, at, "", over)
}

// A Rollover says how much of a grant is left when a new period begins: what was left, but at least Least and at most Most.
type Rollover struct {
	Least Decimal
	Most  *Decimal // nil: all of it
	// Percent of what was left, before the bounds; nil: all of it.
	Percent *Decimal
}

// Of returns what is left of a balance.
func (r Rollover) Of(left Decimal) Decimal {
	if r.Percent != nil {
		left = left.Mul(percent(*r.Percent))
	}
	left = Max(left, r.Least)
	if r.Most != nil {
		left = Min(left, *r.Most)
	}
	return left
}

// Roll carries grants into a new period that begins at an instant. What was drawn beyond them in the old one, if it is to be
// preserved, is taken from them at once.
func Roll(grants []Grant, at time.Time, r Rollover, over Decimal) (rolled []Grant, still Decimal) {
	for _, g := range grants {
		if g.at(at) {
			g.Left, g.Rolled = r.Of(g.Left), true
			rolled = append(rolled, g)
		}
	}
	return Draw(rolled, at, "", over)
}

// A TopUp buys credits when few are left.
type TopUp struct {
	Below Decimal // the balance under which it buys
	// To is the balance that it restores, Add an amount that it buys; one of them is given.
	To, Add *Decimal
}

// Due returns how much is bought at a balance, 0 if nothing is.
func (t TopUp) Due(balance Decimal) Decimal {
	switch {
	case !balance.Less(t.Below):
		return Decimal{}
	case t.Add != nil:
		return *t.Add
	case t.To != nil:
		return Shortfall(*t.To, balance)
	default:
		return Decimal{}
	}
}
