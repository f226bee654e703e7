package table

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/textfile"
)

// A Row is one data row. Its methods take a Column's Name or a header from Reader.Others. Their
// errors name the file, line, column and value.
type Row struct {
	Line  int
	table *Reader
	cells []string
}

var errEmpty = errors.New("the value is empty")

func (r Row) position(column string) int {
	if i, ok := r.table.index[column]; ok {
		return i
	}
	return slices.Index(r.table.header, column)
}

func (r Row) cellType(position int) Type {
	t := r.table
	if t.options.CellType != nil && t.types[position] == Number {
		return t.options.CellType(r, t.options.find(t.header[position]).Name)
	}
	return t.types[position]
}

// Text returns a cell without surrounding spaces, or "" if the file lacks the column.
func (r Row) Text(column string) string {
	if i := r.position(column); i >= 0 && i < len(r.cells) {
		return r.cells[i]
	}
	return ""
}

// Errorf returns an error about a cell. It supports %w.
func (r Row) Errorf(column, format string, args ...any) error {
	return fmt.Errorf("%w: %w", r.table.Errorf(r.Line, "column %s", column), fmt.Errorf(format, args...))
}

func (r Row) cellError(position int, err error) error {
	return r.Errorf(r.table.header[position], "%w", err)
}

// Number returns a cell as an exact decimal such as "-1234.5", without an exponent, thousands
// separators or redundant zeros.
func (r Row) Number(column string) (string, error) {
	t, cell := r.table, r.Text(column)
	if cell == "" {
		return "", r.Errorf(column, "%w", errEmpty)
	}
	point, comma := readings(cell)
	if point != "" && (point == comma || comma == "" && t.options.DecimalMark == "") {
		return point, nil
	}
	by := map[DecimalMark]string{Point: point, Comma: comma}
	switch mark := t.options.DecimalMark; {
	case point == "" && comma == "":
		return "", r.Errorf(column, "%s is not a number; write it like 1250.75, without a currency or unit", textfile.Quote(cell))
	case mark != "" && by[mark] == "":
		return "", r.Errorf(column, "%s is not a number with a decimal %s", textfile.Quote(cell), mark)
	case mark != "":
		return by[mark], nil
	case point == "":
		return comma, nil
	}

	mark, known := t.marks.only()
	hasPoint := strings.Contains(cell, ".")
	if len(t.marks.seen) == 0 && t.csv.Comma == ',' && hasPoint {
		mark, known = Point, true // plain CSV
	}
	kind, asThousands := r.cellType(r.position(column)), hasPoint != (mark == Point)
	if kind == Count || kind == Mixed {
		known = known && asThousands
	}
	if kind != Count && asThousands && (mark == Comma && t.csv.Comma == ',' || mark == Point && t.csv.Comma == ';') {
		// The separator suggests the other mark, and one mistyped cell must not multiply a price by 1000.
		known = false
	}
	if !known {
		return "", r.Errorf(column, "%w: %s is %s with a decimal point and %s with a decimal comma",
			ErrAmbiguousNumber, textfile.Quote(cell), point, comma)
	}
	t.marks.assume(mark, r.Line)
	return by[mark], nil
}

// Uint returns a cell as a whole number between 0 and limit.
func (r Row) Uint(column string, limit uint64) (uint64, error) {
	text, err := r.Number(column)
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || n > limit {
		return 0, r.Errorf(column, "%s is not a whole number between 0 and %d", textfile.Quote(r.Text(column)), limit)
	}
	return n, nil
}

// Time returns a cell as ParseTime reads it, with the date order of the file.
func (r Row) Time(column string) (time.Time, error) {
	t, cell := r.table, r.Text(column)
	at, err := ParseTime(cell, t.options.DateOrder)
	if order, known := t.orders.only(); known && errors.Is(err, ErrAmbiguousDate) {
		t.orders.assume(order, r.Line)
		at, err = ParseTime(cell, order)
	}
	if err != nil {
		return time.Time{}, r.Errorf(column, "%w", err)
	}
	return at, nil
}
