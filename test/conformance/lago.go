package conformance

import (
	"fmt"
	"strings"

	"github.com/creto-systems/creto/meter/price"
)

// lago translates Lago's charges, and hands what is no charge to its own functions.
func lago(c *Case) (answer, error) {
	if other := lagoOthers[c.Model]; other != nil {
		return other(c)
	}
	model := c.Model
	advance := false
	for _, part := range []string{"_unique_count", "_sum", "_pay_in_advance", "_recurring", "_prorated", "_grouped", "_with_filters",
		"_min_max_per_transaction", "_instant_estimate"} {
		if rest, ok := strings.CutSuffix(model, part); ok {
			model = rest
			advance = advance || part == "_pay_in_advance"
		}
	}
	book := newBook(price.LinesRoundAlone, price.FreeEndPaysFee)
	if model == "percentage" && !strings.HasSuffix(c.Model, "_instant_estimate") && !perTransaction(c.params) {
		book.Compatibility = append(book.Compatibility, price.FeeNeedsUnits)
	}
	c.params.raw("pricing_group_keys") // the usage says which groups there are
	if c.params.has("filters") {
		return c.filtered(book, model)
	}
	ch, err := lagoCharge(c.params, model)
	if err != nil {
		return answer{}, err
	}
	ch.Advance = advance
	switch {
	case model == "custom":
		return c.custom(book, ch)
	case strings.Contains(c.Model, "_unique_count"):
		return c.uniqueCount(book, ch)
	default:
		return c.bill(book, ch)
	}
}

func perTransaction(p *fields) bool {
	return p.has("per_transaction_min_amount") || p.has("per_transaction_max_amount")
}

// lagoCharge translates the properties of one charge or filter.
func lagoCharge(p *fields, model string) (*price.Charge, error) {
	ch := &price.Charge{ID: model, Meter: "usage"}
	switch model {
	case "standard":
		ch.Tiers = []price.Tier{{Price: p.maybe(p.first("amount", "default_amount"))}}
	case "graduated", "volume", "graduated_percentage":
		if model == "volume" {
			ch.Mode = price.Volume
		}
		for _, r := range p.objects("ranges") {
			r.raw("from") // integer ranges begin one after the last end, which is the same point of a line without gaps
			ch.Tiers = append(ch.Tiers, price.Tier{UpTo: r.maybe("to"), Price: r.maybe("unit"), Percent: r.maybe("rate"), Flat: r.maybe("flat")})
		}
	case "package":
		ch.Free = &price.Free{Units: p.maybe("free_units")}
		ch.Tiers = []price.Tier{{Price: p.maybe("amount"), Per: p.maybe("package_size"), Packages: price.Up}}
	case "percentage":
		ch.Tiers = []price.Tier{{Percent: p.maybe("rate")}}
		ch.Free = &price.Free{Units: positive(p.maybe("free_units_per_total_aggregation"))}
		if n := p.count("free_units_per_events"); n != nil && *n > 0 {
			ch.Free.Events = n
		}
		ch.Event = &price.EventPrice{Fee: p.maybe("fixed_amount"), Minimum: p.maybe("per_transaction_min_amount"), Maximum: p.maybe("per_transaction_max_amount")}
	case "dynamic":
		one := price.Int(1)
		ch.Tiers = []price.Tier{{Price: &one}}
	case "custom_pricing_unit":
		ch.Tiers = []price.Tier{{Price: p.maybe("amount_units")}}
		ch.Factor = p.maybe("conversion_rate")
	case "custom":
		// See custom.
	default:
		return nil, fmt.Errorf("nothing is known of lago's model %q", model)
	}
	ch.Minimum = p.money("min_amount")
	return ch, nil
}

// positive returns nil for 0, which Lago takes for no limit.
func positive(d *price.Decimal) *price.Decimal {
	if d == nil || d.Sign() <= 0 {
		return nil
	}
	return d
}

// filtered translates a charge with filters: one charge of ours for each, and one for the rest.
func (c *Case) filtered(book *price.Book, model string) (answer, error) {
	dimension := map[string]string{} // which dimension a value belongs to
	for i, f := range c.params.objects("filters") {
		ch, err := lagoCharge(f, model)
		if err != nil {
			return answer{}, err
		}
		ch.ID = fmt.Sprintf("filter-%d", i+1)
		f.into("values", &ch.Where)
		for name, values := range ch.Where {
			for _, v := range values {
				dimension[v] = name
			}
		}
		book.Charges = append(book.Charges, *ch)
	}
	rest, err := lagoCharge(c.params, model)
	if err != nil {
		return answer{}, err
	}
	least := rest.Minimum // of all filters together
	rest.Minimum = nil
	book.Charges = append(book.Charges, *rest)
	if err := book.Check(); err != nil {
		return answer{}, err
	}
	var use []price.Usage
	if c.usage.has("groups") {
		groups := c.usage.object("groups")
		for _, name := range groups.keys() {
			use = append(use, price.Usage{Meter: "usage", Of: map[string]string{dimension[name]: name}, Events: group(groups, name)})
		}
	} else {
		u := price.Usage{Meter: "usage", Events: c.events(c.usage)}
		c.usage.into("properties", &u.Of)
		use = append(use, u)
	}
	out, err := c.invoice(book, use)
	if err != nil || least == nil {
		return out, err
	}
	return sumOf(book, out.amount.Exact.Add(price.Shortfall(*least, out.amount.Exact)))
}

// invoice prices usage by a book of several charges.
func (c *Case) invoice(book *price.Book, use []price.Usage) (answer, error) {
	out, err := book.Rate(use, price.Ended)
	return amount(price.Bill{Exact: out.Exact, Amount: out.Amount}, err)
}

// uniqueCount prices one coming or going, "add id_1", after those that the case tells of.
func (c *Case) uniqueCount(book *price.Book, ch *price.Charge) (answer, error) {
	var list []presence
	var active []string
	c.usage.into("active_set", &active)
	for _, id := range active {
		list = append(list, presence{ID: id})
	}
	text, remark, _ := strings.Cut(c.usage.text("event"), "(")
	words := strings.Fields(text)
	if len(words) < 2 {
		return answer{}, fmt.Errorf("event %q is not a word and an id", text)
	}
	id := words[1]
	p := presence{ID: id}
	switch words[0] {
	case "add":
	case "re-add":
		remark = "already"
	case "remove":
		p.Gone = true
	default:
		return answer{}, fmt.Errorf("event %q neither adds nor removes", text)
	}
	if !p.Gone && strings.Contains(remark, "already") {
		list = append(list, presence{ID: id}, presence{ID: id, Gone: true})
	}
	events := unique(append(list, p))
	if err := book.Check(); err != nil {
		return answer{}, err
	}
	n := len(events) - 1
	return amount(less(book, ch, []price.Part{{Events: events}}, price.Running, []price.Part{{Events: events[:n]}}, price.Running))
}

// A presence says that something came (a seat was taken) or went.
type presence struct {
	ID   string
	Gone bool
}

// unique returns the events of counting what is present: 1 for what comes, -1 for what goes, 0 for what changes nothing.
func unique(list []presence) []price.Event {
	present := map[string]bool{}
	out := make([]price.Event, len(list))
	for i, p := range list {
		if present[p.ID] != p.Gone {
			continue
		}
		present[p.ID] = !p.Gone
		out[i].Units = price.Int(1)
		if p.Gone {
			out[i].Units = price.Int(-1)
		}
	}
	return out
}
