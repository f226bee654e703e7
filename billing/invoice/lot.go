package invoice

import (
	"maps"
	"slices"

	"github.com/creto-systems/creto/meter/price"
)

// The steps of an item whose invoice has several price books.
const (
	StepEarlierVersions = "less the units of earlier versions, which are billed above"
	StepOtherVersions   = "share of other versions"
	StepOtherTimes      = "share of other times"
	StepUnchargedDays   = "days without the plan"
)

// lot is the usage that one version of a charge prices, with its cost.
type lot struct {
	*charged
	book      BookRef // zero if the invoice has only one
	content   *price.Book
	bill      price.Bill
	recurring bool
}

// add appends a bill to the lot's.
func (c *lot) add(b price.Bill) {
	c.bill.Exact, c.bill.Lines = c.bill.Exact.Add(b.Exact), append(c.bill.Lines, b.Lines...)
}

// less takes an amount off the lot's bill, in one step.
func (c *lot) less(step price.Step, part string, amount price.Decimal) {
	if !amount.IsZero() {
		c.add(price.Bill{Exact: amount.Neg(), Lines: []price.Line{{Part: part, Step: step, Amount: amount.Neg()}}})
	}
}

// lots prices the draft's usage, in the order of its books and their charges. It adds the usage without
// a price to inv.
func (d *Draft) lots(inv *Invoice, p Period) (list []*lot, err error) {
	if len(d.versions) > 0 {
		return d.versionLots(inv, p)
	}
	due, err := d.dueIn(inv, p, eraOwn)
	if err != nil {
		return nil, err
	}
	for i := range d.book.Charges {
		if c := due[&d.book.Charges[i]]; c != nil {
			l := d.newLot(c)
			if l.bill, err = d.book.Price(c.charge, c.parts, c.moment); err != nil {
				return nil, err
			}
			list = append(list, l)
		}
	}
	return list, nil
}

func (d *Draft) newLot(c *charged) *lot {
	m := d.meters[c.charge.Meter]
	m.billed = append(m.billed, c.charge.ID)
	l := &lot{charged: c, content: d.book, recurring: m.def.Recurring}
	if d.schedule != nil {
		l.book = d.schedule.own
	}
	return l
}

// dueIn returns what each charge is owed for in some eras.
func (d *Draft) dueIn(inv *Invoice, p Period, eras ...era) (map[*price.Charge]*charged, error) {
	by, err := d.sort(inv, p, eras)
	if err != nil {
		return nil, err
	}
	return d.due(by)
}

// chargeKey identifies a charge across the versions of its book.
type chargeKey struct{ book, charge string }

// versionLots prices each version's usage. A charge's commitment, minimum and maximum apply once, to the
// sum of its versions.
func (d *Draft) versionLots(inv *Invoice, p Period) (list []*lot, err error) {
	totals, bookTime := make(map[chargeKey]*chargeTotal), make(map[string]int64)
	for _, v := range d.versions {
		duration := v.schedule.duration(p.To.UnixNano())
		if duration == 0 { // it starts after the part that was billed before
			continue
		}
		bookTime[v.book.ID] += duration
		u, err := v.usageByEra(inv, p)
		if err != nil {
			return nil, err
		}
		for i := range v.book.Charges {
			c := &v.book.Charges[i]
			key := chargeKey{v.book.ID, c.ID}
			continued := totals[key] != nil
			if u.own[c] == nil && !continued {
				continue
			}
			l, err := v.versionLot(c, u, p, continued)
			if err != nil {
				return nil, err
			}
			if !continued {
				totals[key] = new(chargeTotal)
			}
			if err := totals[key].add(l, v.schedule, duration); err != nil {
				return nil, err
			}
			list = append(list, l)
		}
	}
	for _, l := range list {
		if total := totals[chargeKey{l.book.ID, l.charge.ID}]; total.last == l {
			if err := total.bound(bookTime[l.book.ID]); err != nil {
				return nil, err
			}
		}
	}
	return list, nil
}

// eraUsage is a book's usage by the charges of one version: in that version's time, before it, in both,
// and in the whole period.
type eraUsage struct {
	own, earlier, through, all map[*price.Charge]*charged
}

func (d *Draft) usageByEra(inv *Invoice, p Period) (u eraUsage, err error) {
	if err := d.checkUnits(); err != nil {
		return u, err
	}
	var own Invoice
	if u.own, err = d.dueIn(&own, p, eraOwn); err != nil {
		return u, err
	}
	for _, x := range own.Unpriced {
		inv.addUnpriced(x)
	}
	if u.earlier, err = d.sort(new(Invoice), p, []era{eraEarlier}); err != nil {
		return u, err
	}
	if u.through, err = d.dueIn(new(Invoice), p, eraEarlier, eraOwn); err != nil {
		return u, err
	}
	u.all, err = d.dueIn(new(Invoice), p, eraEarlier, eraOwn, eraLater)
	return u, err
}

func (inv *Invoice) addUnpriced(u Unknown) {
	i := slices.IndexFunc(inv.Unpriced, func(x Unknown) bool { return x.Meter == u.Meter && maps.Equal(x.Of, u.Of) })
	if i < 0 {
		inv.Unpriced = append(inv.Unpriced, u)
		return
	}
	x := &inv.Unpriced[i]
	x.Units, x.Events = price.MustParse(x.Units).Add(price.MustParse(u.Units)).String(), x.Events+u.Events
}

// versionLot prices one version's part of a charge. continued says that an earlier version has billed
// the charge, and so its flat price.
func (d *Draft) versionLot(c *price.Charge, u eraUsage, p Period, continued bool) (*lot, error) {
	if u.own[c] == nil {
		return d.newLot(&charged{charge: c, moment: d.moment()}), nil
	}
	l := d.newLot(u.own[c])
	cost := func(parts []price.Part) (price.Bill, error) { return d.book.Price(c.Unbounded(), parts, l.moment) }
	switch {
	case !d.meters[c.Meter].additive():
		whole, err := cost(l.parts)
		l.add(whole)
		own, all := d.ownShare(l.charged, p)
		l.less(StepOtherTimes, "", rest(whole.Exact, own, all))
		return l, err
	case c.Mode == price.Volume && u.all[c].hasUnits():
		for _, part := range u.all[c].parts { // the period's total selects the tier
			i, used := l.place[part.Name]
			if !used {
				continue
			}
			whole, err := cost([]price.Part{part})
			if err != nil {
				return nil, err
			}
			l.add(whole)
			l.less(StepOtherVersions, part.Name, rest(whole.Exact, netUnits(l.parts[i].Events), netUnits(part.Events)))
		}
		return l, nil
	}
	through, err := cost(u.through[c].parts)
	if l.add(through); err != nil || !continued && u.earlier[c] == nil {
		return l, err
	}
	var before []price.Part
	if u.earlier[c] != nil {
		before = u.earlier[c].parts
	}
	earlier, err := cost(before)
	l.less(StepEarlierVersions, "", earlier.Exact)
	return l, err
}

func (c *charged) hasUnits() bool {
	return slices.ContainsFunc(c.parts, func(p price.Part) bool { return !netUnits(p.Events).IsZero() })
}

// rest returns what is left of an amount without the share part/whole.
func rest(amount, part, whole price.Decimal) price.Decimal {
	if whole.IsZero() || part.Equal(whole) {
		return price.Decimal{}
	}
	return amount.Sub(amount.Mul(part).QuoRound(whole, sharePlaces, price.HalfUp))
}

// withoutBilled takes off what the earlier invoices of the period have billed.
func (d *Draft) withoutBilled(lots, billed []*lot) (_ []*lot, err error) {
	for _, was := range billed {
		i := slices.IndexFunc(lots, func(l *lot) bool { return l.charge == was.charge })
		if i < 0 { // all that was billed is taken back
			l := &lot{charged: &charged{charge: was.charge, moment: d.moment()}, book: was.book, content: was.content, recurring: was.recurring}
			if l.bill, err = l.content.Price(l.charge, nil, l.moment); err != nil {
				return nil, err
			}
			i, lots = len(lots), append(lots, l)
		}
		amount := price.Decimal{}.Sub(was.bill.Exact)
		lots[i].add(price.Bill{Exact: amount, Lines: []price.Line{{Step: StepBilled, Amount: amount}}})
		lots[i].subtract(was.charged)
	}
	if len(billed) > 0 && len(d.versions) == 0 {
		position := make(map[*price.Charge]int)
		for i := range d.book.Charges {
			position[&d.book.Charges[i]] = i
		}
		slices.SortFunc(lots, func(a, b *lot) int { return position[a.charge] - position[b.charge] })
	}
	return lots, nil
}
