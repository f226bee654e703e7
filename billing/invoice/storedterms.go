package invoice

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// StoredTerms are what a version of the customer's terms gives one invoice. The invoice can depart
// from them; see Invoice.Departures.
type StoredTerms struct {
	Version   uint32      `json:"version"`
	Discounts []Discount  `json:"discounts,omitempty"` // for the invoice's days
	Taxes     []price.Tax `json:"taxes,omitempty"`
	NoTax     bool        `json:"no_tax,omitempty"`
	DaysToPay *uint16     `json:"days_to_pay,omitempty"`
}

// Days are a part of an invoice's time: Count days, after the first Skip of all Of.
type Days struct {
	Skip  int `json:"skip,omitempty"`
	Count int `json:"count"`
	Of    int `json:"of"`
}

const (
	oneDay = 24 * time.Hour
	// maxZoneOffset is how far a local midnight can be ahead of that in UTC.
	maxZoneOffset = 14 * time.Hour
	// maxDays exceeds the days from 1970 to the last time that the ledger can state.
	maxDays = 110_000
)

// ResolveTerms returns what valid terms give an invoice of [from, to), whose billing period starts at
// period. Times are in ns. It returns nil for nil terms.
func ResolveTerms(b *kind.TermsBody, currency string, period, from, to int64) *StoredTerms {
	if b == nil {
		return nil
	}
	s := &StoredTerms{Version: b.Version, NoTax: b.NoTax, DaysToPay: b.DaysToPay}
	for _, t := range b.Taxes {
		s.Taxes = append(s.Taxes, price.Tax{Name: t.Name, Percent: price.MustParse(t.Percent)})
	}
	if period == 0 { // a log from the first leaf is billed as one month
		month, _ := Month(time.Unix(0, to-1).Add(-maxZoneOffset).UTC())
		period = month.UnixNano()
		from = max(from, period)
	}
	// Rounding absorbs summer time, so counting days needs no time zone.
	dayOf := func(ns int64) int { return int(time.Duration(ns-period).Round(oneDay) / oneDay) }
	first, all := dayOf(from), dayOf(to)-dayOf(from)
	for _, x := range b.Discounts {
		start, end := max(x.From, from), to
		if x.Until != 0 {
			end = min(x.Until, to)
		}
		if start >= end {
			continue
		}
		d := Discount{Name: x.Name, Days: Days{dayOf(start) - first, dayOf(end) - dayOf(start), all}}
		if all == 0 && start == from { // the invoice is shorter than a day
			d.Days = Days{Count: 1, Of: 1}
		}
		if x.Percent != "" {
			d.Percent = price.MustParse(x.Percent)
		} else {
			d.Amount = prorateMonthly(price.MustParse(x.Amount), period, dayOf(start), dayOf(end)).Round(price.CurrencyPlaces(currency), price.HalfUp)
		}
		if d.Days.Count > 0 && !d.Percent.Add(d.Amount).IsZero() {
			s.Discounts = append(s.Discounts, d)
		}
	}
	return s
}

// prorateMonthly returns the part of a monthly amount for the days [first, end) since a billing period's start.
func prorateMonthly(amount price.Decimal, period int64, first, end int) (sum price.Decimal) {
	month := time.Unix(0, period).Add(maxZoneOffset).UTC()
	for start := 0; start < end; month = MonthLater(month) {
		length := int(MonthLater(month).Sub(month) / oneDay)
		if days := min(end, start+length) - max(first, start); days > 0 {
			sum = sum.Add(price.Prorate(amount, days, length))
		}
		start += length
	}
	return sum
}

// dailyNet is an invoice's net amount, spread evenly over its days. A discount reduces only its own
// days, so two discounts for different days do not compound.
type dailyNet struct {
	left  []price.Decimal // of each day, times the number of days
	taken price.Decimal   // likewise
	// exempt is the sum of the extra lines. Their issuer has chosen the amounts, which can include a discount.
	exempt price.Decimal
}

func newDailyNet(fees []Fee) *dailyNet {
	n := new(dailyNet)
	for _, f := range fees {
		if f.Subscription == "" && f.Adjusts == nil {
			n.exempt = n.exempt.Add(price.MustParse(f.Amount)) // Terms.fees has parsed it
		}
	}
	return n
}

// take applies a discount with Days, and returns its amount. net is what earlier discounts have left.
func (n *dailyNet) take(b *price.Book, x Discount, net price.Decimal) (price.Decimal, error) {
	d := x.Days
	if d.Skip < 0 || d.Count <= 0 || d.Of <= 0 || d.Of > maxDays || d.Skip > d.Of-d.Count || n.left != nil && len(n.left) != d.Of {
		return net, fmt.Errorf("read terms: discount %q has invalid days", x.Name)
	}
	net = price.Max(net.Sub(n.exempt), price.Decimal{})
	if n.left == nil {
		n.left = slices.Repeat([]price.Decimal{net}, d.Of)
	}
	of, before := price.Int(int64(d.Of)), n.taken
	fixed := x.Amount.Mul(of).Quo(price.Int(int64(d.Count)))
	for i := d.Skip; i < d.Skip+d.Count; i++ {
		off := price.Min(n.left[i], n.left[i].Mul(x.Percent).Quo(price.Int(100)).Add(fixed))
		n.left[i], n.taken = n.left[i].Sub(off), n.taken.Add(off)
	}
	// The first rounding removes the error of the divisions. Rounding the sum keeps the lines from drifting.
	round := func(sum price.Decimal) price.Decimal { return b.Round(sum.QuoRound(of, 9, price.HalfUp)) }
	return price.Min(net, round(n.taken).Sub(round(before))), nil
}

// lineName returns the name of a discount's line.
func (x Discount) lineName() string {
	if x.Days.Count == x.Days.Of {
		return x.Name
	}
	return fmt.Sprintf("%s (%d of %d days)", x.Name, x.Days.Count, x.Days.Of)
}

// Equal reports whether two discounts have the same name, value and days.
func (x Discount) Equal(y Discount) bool {
	return x.Name == y.Name && x.Percent.Equal(y.Percent) && x.Amount.Equal(y.Amount) && x.Days == y.Days
}

// HasTaxes reports whether the terms, which can be nil, say which taxes apply.
func (s *StoredTerms) HasTaxes() bool { return s != nil && (s.NoTax || len(s.Taxes) > 0) }

// HasRates reports whether the terms, which can be nil, prescribe exactly these rates.
func (s *StoredTerms) HasRates(rates []price.Tax) bool {
	return s.HasTaxes() && slices.EqualFunc(s.Taxes, rates, sameRate)
}

// StoredTerms returns the terms that the invoice's customer had, or nil.
func (inv *Invoice) StoredTerms() *StoredTerms {
	if inv.Terms == nil {
		return nil
	}
	return inv.Terms.Stored
}

// StoredVersion returns the version of the customer's stored terms, or 0 if it had none.
func (t *Terms) StoredVersion() uint32 {
	if t.Stored == nil {
		return 0
	}
	return t.Stored.Version
}

// The parts of an invoice that can depart from the stored terms.
const (
	PartDiscounts = "discounts"
	PartTaxes     = "tax rates"
	PartDueDate   = "due date"
)

// Departures returns the parts in which an invoice differs from its customer's stored terms.
func (inv *Invoice) Departures() (parts []string) {
	s := inv.StoredTerms()
	if s == nil {
		return nil
	}
	if !slices.EqualFunc(s.Discounts, inv.Terms.Discounts, Discount.Equal) {
		parts = append(parts, PartDiscounts)
	}
	if rates, err := inv.Rates(); s.HasTaxes() && (err != nil || !s.HasRates(rates)) {
		parts = append(parts, PartTaxes)
	}
	if d := inv.Details; s.DaysToPay != nil && (d.Due != "" || d.DaysToPay == nil || *d.DaysToPay != *s.DaysToPay) {
		parts = append(parts, PartDueDate)
	}
	return parts
}

// DepartureNote returns a sentence that names the invoice's Departures, or "" if it has none.
func (inv *Invoice) DepartureNote() string {
	parts := inv.Departures()
	if len(parts) == 0 {
		return ""
	}
	return "This invoice departs from the customer's stored terms: " + strings.Join(parts, ", ") + "."
}

// DueDate returns when the invoice is due, for people to read. It is "" if the invoice does not say.
func (d Details) DueDate() string {
	if d.Due != "" || d.DaysToPay == nil {
		return d.Due
	}
	issued, err := time.Parse(time.DateOnly, d.Issued)
	if err != nil {
		return fmt.Sprintf("%d days after issue", *d.DaysToPay)
	}
	return issued.AddDate(0, 0, int(*d.DaysToPay)).Format(time.DateOnly)
}
