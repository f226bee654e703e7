package invoice

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/meter/price"
)

// Row is a line of an invoice as people read it.
type Row struct {
	Name, About             string
	Quantity, Price, Amount string
	Parts                   []Row // how the amount comes about, unless the row itself says so
	Shares                  []Share
}

// paper writes numbers with the places of an invoice's net amount.
type paper struct {
	places int
	err    error // of the first number that is none
}

// Rows returns what stands above the net amount on a page. Amounts are rounded, and add up to it: what they differ by is a row of its own.
func (inv *Invoice) Rows() ([]Row, error) {
	_, fraction, _ := strings.Cut(inv.Net, ".")
	p := &paper{places: len(fraction)}
	left := p.number(inv.Net)
	if p.err != nil {
		return nil, p.err
	}
	var rows []Row
	add := func(r Row, amount string) {
		r.Amount = p.money(amount)
		rows, left = append(rows, r), left.Sub(p.rounded(amount))
	}
	if inv.Terms != nil {
		for _, f := range inv.Terms.Fees {
			add(p.fee(f), f.Amount)
		}
	}
	for _, i := range inv.Items {
		r := p.item(i)
		if prices := inv.pricesOf(i); prices != "" {
			r.About = strings.TrimPrefix(r.About+", "+prices, ", ")
		}
		add(r, i.Amount)
	}
	for _, l := range inv.Lines {
		add(Row{Name: l.Title()}, l.Amount)
	}
	if !left.IsZero() {
		add(Row{Name: "Rounding"}, left.String())
	}
	return rows, p.err
}

// pricesOf names the book of an item and its times, or returns "" if the invoice has only one.
func (inv *Invoice) pricesOf(item Item) string {
	if inv.Terms == nil {
		return ""
	}
	var times []string
	id := ""
	for i, x := range inv.Terms.Prices {
		to := inv.To
		if end := PricesEnd(inv.Terms.Prices, i); !end.IsZero() {
			to = formatTime(end.UnixNano())
		}
		if x.Book.SHA256 == item.Book {
			id, times = x.Book.ID, append(times, Dates(formatTime(x.From.UnixNano()), to))
		}
	}
	if id == "" {
		return ""
	}
	return "price book " + id + ", " + strings.Join(slices.Compact(times), " and ")
}

func (p *paper) fee(f Fee) Row {
	if f.From == "" {
		return Row{Name: f.Name, About: f.Plan}
	}
	r := Row{Name: f.Name, About: f.Plan + ", billing period " + Dates(f.From, f.To), Quantity: "1", Price: p.rate(Rate{Price: p.number(f.Price)})}
	if f.Days != f.Of {
		r.Quantity = fmt.Sprintf("%d of %d days", f.Days, f.Of)
	}
	return r
}

func (p *paper) item(i Item) Row {
	r := Row{Name: i.Charge, Quantity: strings.TrimSpace(quantity(i.Units) + " " + i.Unit), Shares: i.Shares}
	if i.Meter != i.Charge {
		r.About = i.Meter
	}
	if i.Included != "" {
		r.Parts = append(r.Parts, Row{Name: "included in the plan", Quantity: quantity(i.Included), Amount: p.money("0")})
	}
	tiered := slices.ContainsFunc(i.Steps, func(s Step) bool { return s.Tier > 1 })
	for _, s := range i.Steps {
		part, words := Row{Amount: p.money(s.Amount)}, []string{s.Part, s.Kind}
		if tiered && s.Tier > 0 {
			words = append(words, fmt.Sprint("tier ", s.Tier))
		}
		if s.Step == string(price.StepUnits) {
			part.Quantity, part.Price = quantity(s.Units), p.rate(s.Rate)
		} else {
			words = append(words, s.Step)
		}
		if s.Rate.Packages != "" {
			words = append(words, "whole packages, rounded "+string(s.Rate.Packages))
		}
		name := strings.Join(slices.DeleteFunc(words, func(w string) bool { return w == "" }), ", ")
		if len(i.Steps) == 1 && name == "" && s.Units == i.Units {
			r.Price = part.Price
			break
		}
		part.Name = cmp.Or(name, "charged")
		r.Parts = append(r.Parts, part)
	}
	return r
}

// rate keeps all digits of a price.
func (p *paper) rate(r Rate) string {
	if !r.Percent.IsZero() {
		return r.Percent.String() + " %"
	}
	_, fraction, _ := strings.Cut(r.Price.String(), ".")
	text := Grouped(r.Price.Fixed(max(p.places, len(fraction))))
	if !r.Per.IsZero() {
		text += " per " + Grouped(r.Per.String())
	}
	return text
}

func (p *paper) number(text string) price.Decimal {
	d, err := price.ParseAmount(text)
	p.err = cmp.Or(p.err, err)
	return d
}

func (p *paper) rounded(exact string) price.Decimal {
	return p.number(exact).Round(p.places, price.HalfUp)
}

func (p *paper) money(exact string) string { return Grouped(p.rounded(exact).Fixed(p.places)) }

func quantity(exact string) string { return Grouped(Short(exact)) }

// Grouped puts commas between the thousands of a number.
func Grouped(number string) string {
	whole, _, _ := strings.Cut(number, ".")
	var b strings.Builder
	for i := range len(whole) {
		if i > 0 && whole[i-1] != '-' && (len(whole)-i)%3 == 0 {
			b.WriteByte(',')
		}
		b.WriteByte(whole[i])
	}
	return b.String() + number[len(whole):]
}

// Dates writes a period by its first and its last day, or with times if it is not of whole days in UTC.
func Dates(from, to string) string {
	a, err := time.Parse(time.RFC3339Nano, from)
	b, berr := time.Parse(time.RFC3339Nano, to)
	const midnight, minute = "T00:00:00Z", "2006-01-02 15:04"
	switch {
	case err != nil || berr != nil:
		return from + " to " + to
	case a.Unix() == 0: // from the first leaf on
		return "until " + b.UTC().Format(minute) + " UTC"
	case strings.HasSuffix(from, midnight) && strings.HasSuffix(to, midnight):
		return a.Format(time.DateOnly) + " to " + b.Add(-1).Format(time.DateOnly)
	}
	return a.UTC().Format(minute) + " to " + b.UTC().Format(minute) + " UTC"
}
