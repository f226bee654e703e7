package chaincost

import (
	"cmp"
	"fmt"
	"math/big"
	"strings"
)

// linkPrefix is the number of characters that a text table shows of a link's ID.
const linkPrefix = 8

// A text table shows exact amounts if they need at most maxPlaces decimal places.
const minPlaces, maxPlaces = 6, 9

const (
	noteLink    = "LINK is the start of the ID of the chain's last delegation."
	noteRounded = "Each amount is rounded separately, so sums can differ in the last digits. JSON output is exact."
)

// Lines renders the table with the IDs of identities.
func (t *Table) Lines() []string { return t.NamedLines(func(id string) string { return id }) }

// NamedLines renders the table with the names that name returns for IDs. The chain is the last
// column, because its width varies most.
func (t *Table) NamedLines(name func(id string) string) []string {
	places := t.places()
	rows := [][]string{{"INFERENCE", "SANDBOX", "MESSAGES", "OTHER", "TOTAL", "LINK", "CHAIN"}}
	for _, r := range t.Chains {
		var names []string
		for _, id := range r.Identities {
			names = append(names, name(id))
		}
		chain := cmp.Or(strings.Join(names, " > "), "(no delegation)")
		rows = append(rows, append(r.cells(places), r.Link[:min(len(r.Link), linkPrefix)], chain))
	}
	rows = append(rows, append(t.Total.cells(places), "", "total in "+t.Currency))
	const amounts = 5 // columns
	var widths [amounts]int
	for _, row := range rows {
		for i := range widths {
			widths[i] = max(widths[i], len(row[i]))
		}
	}
	var lines []string
	for _, row := range rows {
		var b strings.Builder
		for i, width := range widths {
			fmt.Fprintf(&b, "%*s  ", width, row[i])
		}
		fmt.Fprintf(&b, "%-*s  %s", linkPrefix, row[amounts], row[amounts+1])
		lines = append(lines, b.String())
	}
	lines = append(lines, noteLink)
	if places > maxPlaces {
		lines = append(lines, noteRounded)
	}
	if len(t.Unpriced) > 0 {
		lines = append(lines, "The amounts exclude usage without a price: "+strings.Join(t.Unpriced, ", "))
	}
	return lines
}

// places returns the number of decimal places that shows every amount exactly.
func (t *Table) places() int {
	amounts := t.Total.columns()
	for _, r := range t.Chains {
		amounts = append(amounts, r.columns()...)
	}
	places := minPlaces
	for _, amount := range amounts {
		_, fraction, _ := strings.Cut(amount, ".")
		places = max(places, len(strings.TrimRight(fraction, "0")))
	}
	return places
}

func (a Amounts) columns() []string {
	return []string{a.Inference, a.Sandbox, a.Messages, a.Other, a.Total}
}

func (a Amounts) cells(places int) []string {
	cells := a.columns()
	for i, amount := range cells {
		if r, ok := new(big.Rat).SetString(amount); ok && places <= maxPlaces {
			cells[i] = r.FloatString(places)
		} else {
			cells[i] = cmp.Or(FormatAmount(amount), "-")
		}
	}
	return cells
}

// FormatAmount rounds an exact amount to six decimal places, or to as many as twelve if it would
// otherwise look like zero. It returns text that is not a number unchanged.
func FormatAmount(amount string) string {
	r, ok := new(big.Rat).SetString(amount)
	if !ok {
		return amount
	}
	for n := 6; n < 12; n += 3 {
		if text := r.FloatString(n); r.Sign() == 0 || strings.Trim(text, "-0.") != "" {
			return text
		}
	}
	return r.FloatString(12)
}
