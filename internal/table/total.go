package table

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

var totalLabels = []string{
	"total", "totals", "subtotal", "grand total", "sum", "summe", "gesamt", "gesamtergebnis", "totale", "totaal", "合计", "合計",
}

func isTotalLabel(cell string) bool {
	if cell == "" || cell[0] <= '9' {
		return false
	}
	cell = strings.TrimRight(cell, ": ")
	return slices.ContainsFunc(totalLabels, func(label string) bool { return len(cell) == len(label) && strings.EqualFold(cell, label) })
}

// isTotal reports whether a row sums up other rows. A label is not enough, because a customer or a
// meter can be named "total": the row must also lack its required time or hold a column's sum.
func (t *Reader) isTotal(row Row) bool {
	if !slices.ContainsFunc(row.cells, isTotalLabel) {
		return false
	}
	for _, c := range t.options.Columns {
		if c.Type == Time && c.Required {
			cell := row.Text(c.Name)
			return cell == "" || isTotalLabel(cell)
		}
	}
	if !isTotalLabel(firstValue(row.cells)) {
		return false
	}
	for i, cell := range row.cells[:min(len(row.cells), len(t.sums))] {
		if sum := t.sums[i]; sum != 0 && math.Abs(t.estimate(cell)-sum) <= math.Abs(sum)*1e-9 {
			return true
		}
	}
	return false
}

// estimate returns the likely value of a numeric cell, or 0.
func (t *Reader) estimate(cell string) float64 {
	point, comma := readings(cell)
	if mark, _ := t.marks.only(); point == "" || comma != "" && (mark == Comma || t.options.DecimalMark == Comma) {
		point = comma
	}
	value, _ := strconv.ParseFloat(point, 64)
	return value
}
