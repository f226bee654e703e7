package providerfile

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/table"
	"github.com/creto-systems/creto/internal/textfile"
)

// A layout is a CSV format.
type layout struct {
	Format
	markers []string // columns that no layout later in layouts has
	columns []table.Column
	utc     bool // the provider documents that times are in UTC
	record  func(*row) Record
}

var layouts = []*layout{&plainCSV}

func required(name string, t table.Type, aliases ...string) table.Column {
	return table.Column{Name: name, Type: t, Aliases: aliases, Required: true}
}

func optional(name string, t table.Type, aliases ...string) table.Column {
	return table.Column{Name: name, Type: t, Aliases: aliases}
}

// detectLayout returns the layout whose marker is in the earliest line of head, or nil.
func detectLayout(head string) *layout {
	for line := range strings.Lines(head) {
		cells := strings.FieldsFunc(line, func(c rune) bool { return strings.ContainsRune(",;\t|\"", c) })
		for _, l := range layouts {
			for _, marker := range l.markers {
				if slices.ContainsFunc(cells, func(cell string) bool { return table.SameName(cell, marker) }) {
					return l
				}
			}
		}
	}
	return nil
}

func (r *Reader) openCSV(head string, src io.Reader) error {
	l := detectLayout(head)
	if l == nil {
		l = &plainCSV // its error lists the columns that any file can be given
	}
	rows, err := table.NewReader(r.name, src, table.Options{Columns: l.columns})
	if err != nil {
		return err
	}
	current := &row{table: rows, zone: r.zone}
	if l.utc {
		current.zone = time.UTC
	}
	r.format = l.Format
	r.read = func() (Record, error) {
		if current.Row, current.err = rows.Next(); current.err != nil {
			return Record{}, current.err
		}
		record := l.record(current)
		record.Line = current.Line
		return record, current.err
	}
	return nil
}

// A row converts cells and keeps the first error.
type row struct {
	table.Row
	table *table.Reader
	zone  *time.Location
	err   error
}

func (r *row) check(err error) {
	switch {
	case r.err != nil || err == nil:
	case errors.Is(err, table.ErrAmbiguousDate):
		r.err = fmt.Errorf("%w; write dates as YYYY-MM-DD, or use the file as the provider exported it", err)
	case errors.Is(err, table.ErrAmbiguousNumber):
		r.err = fmt.Errorf("%w; save the file with decimal points and without thousands separators", err)
	default:
		r.err = err
	}
}

func (r *row) fail(column, format string, args ...any) { r.check(r.Errorf(column, format, args...)) }

// text returns a cell that must not be empty. The copy lets a caller keep it without the whole row.
func (r *row) text(column string) string {
	if r.Text(column) == "" {
		r.fail(column, "the value is empty")
	}
	return strings.Clone(r.Text(column))
}

var exponentForm = regexp.MustCompile(`^\d([.,]\d+)?[Ee]\+\d+$`)

// id returns a cell that identifies a call.
func (r *row) id(column string) string {
	id := r.text(column)
	if strings.Contains(id, "+") && exponentForm.MatchString(id) {
		r.fail(column, "a spreadsheet turned the ID into the number %s; use the original file, or import the column as text", textfile.Quote(id))
	}
	return id
}

// count returns a number of tokens. An empty cell is 0.
func (r *row) count(column string) uint64 {
	if r.Text(column) == "" {
		return 0
	}
	n, err := r.Uint(column, maxTokens)
	r.check(err)
	return n
}

// cost returns an amount in billionths.
func (r *row) cost(column string) int64 {
	number, err := r.Number(column)
	if r.check(err); err != nil {
		return 0
	}
	cost, err := billionths(number, 0)
	if err != nil {
		r.fail(column, "%w", err)
	}
	return cost
}

func (r *row) currency(column string) string {
	code, err := currencyCode(r.Text(column))
	if err != nil {
		r.fail(column, "%w", err)
	}
	return code
}

func (r *row) time(column string) time.Time {
	at, err := r.Time(column)
	if r.check(err); err != nil {
		return at
	}
	if at, err = inZone(at, r.Text(column), r.zone); err != nil {
		r.fail(column, "%w", err)
	}
	return at
}
