package conformance

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/meter/price"
)

// newBook returns a book in dollars with the rules of a peer.
func newBook(rules ...price.Rule) *price.Book {
	return &price.Book{ID: "peer", Currency: "USD", Compatibility: rules}
}

// bill prices the case's usage by a charge: a whole period, one line or event of it, or a correction.
func (c *Case) bill(book *price.Book, ch *price.Charge) (answer, error) {
	book.Charges = []price.Charge{*ch}
	if err := c.params.done(); err != nil {
		return answer{}, err
	}
	if err := book.Check(); err != nil {
		return answer{}, err
	}
	ch = &book.Charges[0]
	u := c.usage
	if u.has("new_snapshot_units") {
		now, then := price.Total(u.number("new_snapshot_units")), u.number("prior_snapshot_units")
		if then.IsZero() { // nothing was billed yet
			return amount(book.Price(ch, now, price.Ended))
		}
		return amount(less(book, ch, now, price.Ended, price.Total(then), price.Ended))
	}
	before, all := c.parts()
	mode := u.text("line_mode")
	opens := mode == "single" || strings.HasPrefix(mode, "first") || mode == "" && !ch.Advance && idle(before)
	when := price.Ended
	if ch.Advance && mode == "" || strings.HasPrefix(mode, "mid") || strings.HasPrefix(mode, "first") {
		when = price.Running
	}
	if billed := u.money("previously_billed"); billed != nil {
		if before == nil { // the usage is this line's alone
			remaining := rest(ch, *billed)
			return amount(book.Price(&remaining, all, when))
		}
		now, err := book.Price(ch, all, when)
		return amount(book.Less(now, price.Bill{Exact: *billed, Amount: *billed}), err)
	}
	if opens {
		return amount(book.Price(ch, all, when))
	}
	return amount(less(book, ch, all, when, before, price.Running))
}

// idle reports whether parts hold no usage.
func idle(parts []price.Part) bool {
	for _, p := range parts {
		for _, e := range p.Events {
			if !e.Units.IsZero() {
				return false
			}
		}
	}
	return true
}

// less prices usage and takes off what an earlier state of it cost.
func less(b *price.Book, ch *price.Charge, now []price.Part, nowWhen price.Moment, then []price.Part, thenWhen price.Moment) (price.Bill, error) {
	after, err := b.Price(ch, now, nowWhen)
	if err != nil {
		return price.Bill{}, err
	}
	before, err := b.Price(ch, then, thenWhen)
	if err != nil {
		return price.Bill{}, err
	}
	return b.Less(after, before), nil
}

// parts reads usage in whatever form the case has it: all of the period so far, and what of it came before the line or event that
// is to be priced (nil if there is no such thing).
func (c *Case) parts() (before, all []price.Part) {
	u := c.usage
	for _, key := range []string{"group_values", "bucket_values", "window_values", "daily_units"} {
		if u.has(key) {
			for i, d := range u.numbers(key) {
				all = append(all, price.Part{Name: strconv.Itoa(i + 1), Events: []price.Event{{Units: d}}})
			}
			return nil, all
		}
	}
	if u.has("groups") {
		groups := u.object("groups")
		for _, name := range groups.keys() {
			all = append(all, price.Part{Name: name, Events: group(groups, name)})
		}
		return nil, all
	}
	events := c.events(u)
	var prior []price.Event
	switch {
	case u.has("prior_events"):
		prior = eventsOf(u.numbers("prior_events"))
	case u.has("prior_units"):
		prior = c.history()
	case u.has("prior_cost"), u.has("prior_usage_cost"):
		prior = eventsOf(u.numbers(u.first("prior_cost", "prior_usage_cost")))
	default:
		return nil, []price.Part{{Events: events}}
	}
	return []price.Part{{Events: prior}}, []price.Part{{Events: append(prior[:len(prior):len(prior)], events...)}}
}

// group reads the usage of one group: a number, or an object with the same keys as the case's usage.
func group(groups *fields, name string) []price.Event {
	if v := groups.raw(name); len(v) > 0 && v[0] != '{' {
		return eventsOf(groups.numbers(name))
	}
	return (&Case{}).events(groups.object(name))
}

func eventsOf(list []price.Decimal) []price.Event {
	out := make([]price.Event, len(list))
	for i, d := range list {
		out[i].Units = d
	}
	return out
}

// events reads what the case is about, without what came before.
func (c *Case) events(u *fields) []price.Event {
	quantity := u.first("units", "value", "usage", "current_usage", "event_units", "cost", "usage_cost")
	switch {
	case u.has("precise_total_amount_cents"): // the events carry money, and their units say nothing about it
		out := eventsOf(u.numbers("precise_total_amount_cents"))
		for i := range out {
			out[i].Units = cents(out[i].Units)
		}
		return out
	case u.has("full_units"):
		out := eventsOf(u.numbers("full_units"))
		charged := u.numbers("prorated_units")
		if len(charged) != len(out) {
			u.fail("prorated_units: got %d numbers, want %d", len(charged), len(out))
			return nil
		}
		for i := range out {
			out[i].Charged = &charged[i]
		}
		return out
	case u.has("events"):
		u.count("event_count")
		u.numbers("running_totals") // say the same once more
		return eventsOf(u.numbers("events"))
	case u.has("event"):
		return eventsOf(u.numbers("event"))
	case u.has("event_count"):
		return c.running(u, u.number(quantity))
	case u.has("days"):
		units := u.number(quantity)
		charged := price.Prorate(units, u.int("days"), u.int("period_days"))
		return []price.Event{{Units: units, Charged: &charged}}
	case u.has(quantity):
		return []price.Event{{Units: u.number(quantity)}}
	default:
		return nil
	}
}

// running makes single events of their running totals. What the totals do not list is one sum of the events that are left.
func (c *Case) running(u *fields, total price.Decimal) (out []price.Event) {
	var sum price.Decimal
	for _, t := range u.numbers("running_totals") {
		out = append(out, price.Event{Units: t.Sub(sum)})
		sum = t
	}
	if rest := u.int("event_count") - len(out); rest > 0 {
		out = append(out, price.Event{Units: total.Sub(sum), Count: rest})
	}
	return out
}

// history returns the events behind prior_units. A series of cases goes through one period event by event: where the case before
// ends at this one's start, its events are known, and with them the highest total there was.
func (c *Case) history() []price.Event {
	prior := c.usage.number("prior_units")
	var before *Case
	for _, o := range c.all {
		if o.Peer == c.Peer && o.Model == c.Model && o.precedes(c) && (before == nil || before.precedes(o)) && o.usage.has("event_units") &&
			sameParams(o, c) && o.usage.number("prior_units").Add(o.usage.number("event_units")).Equal(prior) {
			before = o
		}
	}
	if before == nil {
		return []price.Event{{Units: prior}}
	}
	return append(before.history(), price.Event{Units: before.usage.number("event_units")})
}

// precedes compares the numbers that ids end with, padded or not: those of one peer begin alike.
func (c *Case) precedes(o *Case) bool {
	return len(c.ID) < len(o.ID) || len(c.ID) == len(o.ID) && c.ID < o.ID
}

func sameParams(a, b *Case) bool {
	if len(a.params.values) != len(b.params.values) {
		return false
	}
	for k, v := range a.params.values {
		if !bytes.Equal(v, b.params.values[k]) {
			return false
		}
	}
	return true
}

// rest returns the charge for usage that follows an amount billed in the same period, where only that amount is known: the minimum
// and the maximum are what is left of them. Where the usage before is known as well, Less is exact for every charge.
func rest(c *price.Charge, billed price.Decimal) price.Charge {
	rest := *c
	for _, bound := range []**price.Decimal{&rest.Minimum, &rest.Maximum} {
		if *bound != nil {
			left := price.Shortfall(**bound, billed)
			*bound = &left
		}
	}
	return rest
}
