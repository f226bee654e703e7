package table

import (
	"fmt"
	"strings"

	"github.com/creto-systems/creto/internal/textfile"
)

// inference tracks which of two conventions the unambiguous values of a file follow.
type inference[T comparable] struct {
	seen []T
	// assumed decided an ambiguous value, first in assumedLine.
	assumed     T
	assumedLine int
}

// only returns the convention if the file has shown exactly one.
func (f *inference[T]) only() (convention T, ok bool) {
	if len(f.seen) != 1 {
		return convention, false
	}
	return f.seen[0], true
}

// add records a convention and reports whether it agrees with what was already assumed.
func (f *inference[T]) add(convention T) bool {
	if len(f.seen) == 0 || len(f.seen) == 1 && f.seen[0] != convention {
		f.seen = append(f.seen, convention)
	}
	return f.assumedLine == 0 || f.assumed == convention
}

func (f *inference[T]) assume(convention T, line int) {
	if f.assumedLine == 0 {
		f.assumed, f.assumedLine = convention, line
	}
}

// observe learns the file's conventions from a row. It fails if the row shows that an earlier
// ambiguous value may have been misread.
func (t *Reader) observe(row Row) error {
	for i, cell := range row.cells[:min(len(row.cells), len(t.types))] {
		switch t.types[i] {
		case Number, Count:
			if mark := t.revealedMark(row, i); mark != "" && !t.marks.add(mark) {
				return row.cellError(i, fmt.Errorf("%w: %s has another decimal mark than was assumed for line %d",
					ErrAmbiguousNumber, textfile.Quote(cell), t.marks.assumedLine))
			}
			if t.types[i] == Number {
				t.sums[i] += t.estimate(cell)
			}
		case Time:
			if order := revealedOrder(cell); order != "" && !t.orders.add(order) {
				return row.cellError(i, fmt.Errorf("%w: %s has another date order than was assumed for line %d",
					ErrAmbiguousDate, textfile.Quote(cell), t.orders.assumedLine))
			}
		}
	}
	return nil
}

// revealedMark returns the decimal mark that a cell implies, or "".
func (t *Reader) revealedMark(row Row, position int) DecimalMark {
	cell := row.cells[position]
	if !strings.ContainsAny(cell, ".,") {
		return ""
	}
	kind := row.cellType(position)
	if kind == Text {
		return ""
	}
	point, comma := readings(cell)
	if kind == Count && point != "" && comma != "" {
		// A count of 4,808 is whole only if the comma separates thousands.
		if strings.Contains(comma, ".") {
			comma = ""
		} else if strings.Contains(point, ".") && t.csv.Comma != ',' {
			point = ""
		}
	}
	switch {
	case point != "" && comma == "":
		return Point
	case comma != "" && point == "":
		return Comma
	}
	return ""
}
