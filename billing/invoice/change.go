package invoice

import (
	"errors"
	"fmt"

	"github.com/creto-systems/creto/meter/price"
)

// ErrOtherPeriod means that two invoices are not about the same usage, so that their difference says nothing about prices.
var ErrOtherPeriod = errors.New("the invoices differ in log, period or customer")

// Change is what a line of an invoice would come to by other prices.
type Change struct {
	Line       string `json:"line"`
	Was        string `json:"was"`
	Is         string `json:"is"`
	Difference string `json:"difference"`
}

// The lines of Changes that are no charge's.
const (
	LineBalance = "balance of " // and a fund's id
	LineNet     = "net"
	LineTotal   = "total"
)

// Changes compares an invoice with the same one by another price book: the charges and balances that differ, in the order of the invoices, then the net
// amount and the total. A charge that only one of them has is 0 in the other.
func Changes(was, is *Invoice) ([]Change, error) {
	if was.Tenant != is.Tenant || was.From != is.From || was.To != is.To || was.Log != is.Log || was.Currency != is.Currency || customerOf(was) != customerOf(is) {
		return nil, ErrOtherPeriod
	}
	type pair struct{ was, is string }
	lines := make(map[string]*pair)
	var order []string
	line := func(name string) *pair {
		if lines[name] == nil {
			lines[name] = &pair{"0", "0"}
			order = append(order, name)
		}
		return lines[name]
	}
	var invalid error
	add := func(sum *string, amount string) { // a charge has an item for each of its books
		a, aerr := price.ParseAmount(*sum)
		b, berr := price.ParseAmount(amount)
		*sum, invalid = a.Add(b).String(), errors.Join(invalid, aerr, berr)
	}
	for _, i := range was.Items {
		add(&line("charge "+i.Charge).was, i.Amount)
	}
	for _, i := range is.Items {
		add(&line("charge "+i.Charge).is, i.Amount)
	}
	if invalid != nil {
		return nil, fmt.Errorf("read amount of an item: %w", invalid)
	}
	if fee, ok := correctionOf(was); ok {
		line(IncludedCorrection).was = fee.Amount
	}
	if fee, ok := correctionOf(is); ok {
		line(IncludedCorrection).is = fee.Amount
	}
	for _, b := range was.Balances {
		line(LineBalance + b.Fund).was = b.Closing.String()
	}
	for _, b := range is.Balances {
		line(LineBalance + b.Fund).is = b.Closing.String()
	}
	*line(LineNet), *line(LineTotal) = pair{was.Net, is.Net}, pair{was.Total, is.Total}
	var out []Change
	for _, name := range order {
		p := lines[name]
		a, err := price.ParseAmount(p.was)
		b, berr := price.ParseAmount(p.is)
		if err = errors.Join(err, berr); err != nil {
			return nil, fmt.Errorf("read amount of %s: %w", name, err)
		}
		if !a.Equal(b) || name == LineNet || name == LineTotal {
			out = append(out, Change{name, p.was, p.is, b.Sub(a).String()})
		}
	}
	return out, nil
}

func customerOf(inv *Invoice) string {
	if inv.Terms == nil {
		return ""
	}
	return inv.Terms.Customer
}

func correctionOf(inv *Invoice) (Fee, bool) {
	if inv.Terms == nil {
		return Fee{}, false
	}
	return inv.Terms.Correction()
}
