package price

import (
	"cmp"
	"strings"
	"time"
)

// A Grant is something that usage draws on before anything is owed: prepaid credits, included units, a committed amount. Units and
// money are both plain numbers here; one list of grants has one of them.
type Grant struct {
	ID string
	// Priority: lower ones are drawn first.
	Priority int
	// Effective and Expires bound when it can be drawn; a zero time is no bound.
	Effective, Expires time.Time
	// Meters restricts what draws on it; empty is everything.
	Meters []string
	// Rolled marks what a former period left over, Gift what nobody paid for: both go first.
	Rolled, Gift bool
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
