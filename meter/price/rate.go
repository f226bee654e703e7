package price

import "slices"

// A Bill is what usage costs, with how that came about.
type Bill struct {
	// Exact is the amount with all its digits, Amount what is billed: rounded once to the book's places.
	Exact, Amount Decimal
	Lines         []Line
}

// A Line is one step of an explanation. The amounts of all lines add up to the exact amount of their bill.
type Line struct {
	Part   string // name of the group or window, if there are several
	Step   Step
	Tier   int    // from 1, in steps of tiers
	Kind   string // of the events
	Units  Decimal
	Amount Decimal
}

// A Step names what a line is about.
type Step string

// The steps, in the order in which they are taken.
const (
	StepUnits    Step = "units"
	StepFlat     Step = "flat"
	StepFee      Step = "event fee"
	StepEvent    Step = "event minimum or maximum"
	StepFloor    Step = "never below zero"
	StepFactor   Step = "factor"
	StepDiscount Step = "discount"
	StepOverage  Step = "overage"
	StepTrueUp   Step = "true-up to commitment"
	StepMinimum  Step = "minimum"
	StepMaximum  Step = "maximum"
	StepBilled   Step = "billed before"
)

// Moment says when a price is asked for.
type Moment bool

const (
	// Ended: the period is over and everything is due.
	Ended Moment = false
	// Running: the period goes on. Not yet due are minimums, true-ups, fixed prices in arrears, and volume prices, whose tier is
	// still open.
	Running Moment = true
)

// Price returns what a charge of a checked book costs for a period's usage, which may be none. It is a function of its arguments alone.
func (b *Book) Price(c *Charge, use []Part, when Moment) (Bill, error) {
	r := &rating{book: b, charge: c, when: when}
	if len(c.Tiers) == 0 {
		return Bill{}, r.problem("has no tiers")
	}
	if len(use) == 0 && len(c.GroupBy) == 0 { // without usage there are no groups, and nothing is due for each
		use = []Part{{}}
	}
	var total Decimal
	for _, part := range use {
		r.part = part.Name
		amount, err := r.use(part.Events)
		if err != nil {
			return Bill{}, err
		}
		amount = r.scale(amount)
		if c.commitsEach() {
			if amount, err = r.commit(amount); err != nil {
				return Bill{}, err
			}
		}
		total = total.Add(amount)
	}
	r.part = ""
	total, err := r.bound(total)
	if err != nil {
		return Bill{}, err
	}
	return Bill{Exact: total, Amount: b.Round(total), Lines: r.lines}, nil
}

// Less returns what is left to bill when before was billed: the next line of a period, the fee of an event that is billed as it
// happens, or the correction for late events, which can be negative.
func (b *Book) Less(bill, before Bill) Bill {
	bill.Exact = bill.Exact.Sub(before.Exact)
	bill.Lines = append(bill.Lines[:len(bill.Lines):len(bill.Lines)], Line{Step: StepBilled, Amount: before.Exact.Neg()})
	if b.follows(LinesRoundAlone) {
		bill.Amount = b.Round(bill.Exact)
	} else {
		bill.Amount = bill.Amount.Sub(before.Amount)
	}
	return bill
}

// A rating is one call of Price.
type rating struct {
	book   *Book
	charge *Charge
	when   Moment
	part   string
	lines  []Line
}

// to notes that a step changed an amount, and returns the new one.
func (r *rating) to(s Step, from, to Decimal) Decimal {
	if !from.Equal(to) {
		r.lines = append(r.lines, Line{Part: r.part, Step: s, Amount: to.Sub(from)})
	}
	return to
}

// note adds a line to the explanation, or adds to the part's line that says the same of other events.
func (r *rating) note(l Line) {
	for i := len(r.lines) - 1; i >= 0 && r.lines[i].Part == l.Part; i-- {
		have := &r.lines[i]
		if have.Step == l.Step && have.Tier == l.Tier && have.Kind == l.Kind {
			have.Units, have.Amount = have.Units.Add(l.Units), have.Amount.Add(l.Amount)
			return
		}
	}
	r.lines = append(r.lines, l)
}

func (r *rating) problem(text string) error { return &UsageError{Charge: r.charge.ID, Problem: text} }

// use prices the events of one part by the charge's tiers and event prices.
func (r *rating) use(events []Event) (Decimal, error) {
	c := r.charge
	if c.Advance {
		events = raised(events)
	}
	events, err := r.convert(events)
	if err != nil {
		return Decimal{}, err
	}
	total := sum(events)
	idle := total.IsZero()
	if r.when == Running && (c.Mode == Volume || c.fixed() && !c.Advance) {
		return Decimal{}, nil
	}
	if idle && (len(events) == 0 || c.Event == nil) && !r.idleDue() {
		return Decimal{}, nil
	}
	if c.Single() {
		return r.single(events, idle)
	}
	if total.Sign() < 0 {
		return Decimal{}, nil
	}
	spans := c.spans(events)
	if c.Mode == Volume {
		return r.volume(c.Tiers, spans)
	}
	priced, err := r.graduated(c.Tiers, spans)
	if err != nil {
		return Decimal{}, err
	}
	flat, err := r.entered(c.Tiers, highest(spans))
	if err != nil {
		return Decimal{}, err
	}
	return r.to(StepFloor, priced, Max(Decimal{}, priced)).Add(flat), nil
}

// idleDue reports whether the first tier's flat price is due although nothing was used yet. It stands on the period's first bill;
// where usage is billed event by event, that is the bill of the first event.
func (r *rating) idleDue() bool {
	if r.book.follows(FlatNeedsUsage) {
		return false
	}
	return r.when == Ended || !r.charge.Advance || r.charge.fixed()
}

// fixed reports whether the price does not depend on usage.
func (c *Charge) fixed() bool {
	t := c.Tiers[0]
	return len(c.Tiers) == 1 && t.Price == nil && t.Percent == nil && t.ByKind == nil
}

// scale applies factor and discount.
func (r *rating) scale(amount Decimal) Decimal {
	if f := r.charge.Factor; f != nil {
		amount = r.to(StepFactor, amount, amount.Mul(*f))
	}
	if d := r.charge.Discount; d != nil {
		amount = r.to(StepDiscount, amount, amount.Sub(amount.Mul(percent(*d))))
	}
	return amount
}

func percent(d Decimal) Decimal { return d.Mul(hundredth) }

var hundredth = MustParse("0.01")

// follows reports whether a compatibility rule holds.
func (b *Book) follows(r Rule) bool { return slices.Contains(b.Compatibility, r) }

// Round rounds an amount as the book says.
func (b *Book) Round(amount Decimal) Decimal {
	r := b.Rounding
	if r == "" {
		r = HalfUp
	}
	return money(amount, b.places(), r)
}
