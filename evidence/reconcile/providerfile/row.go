package providerfile

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/table"
	"github.com/creto-systems/creto/internal/textfile"
)

// cells are the values of a CSV row or a JSON object.
type cells interface {
	Text(column string) string
	Number(column string) (string, error)
	Time(column string) (time.Time, error)
	Errorf(column, format string, args ...any) error
}

// A row converts cells and keeps the first error.
type row struct {
	cells
	has      func(column string) bool
	zone     *time.Location
	provider string
	v1       bool
	others   []string
	err      error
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

// requiredCount returns a number of tokens that must be given.
func (r *row) requiredCount(column string) uint64 {
	if r.Text(column) == "" {
		r.fail(column, "the value is empty; write 0 if there were no such tokens")
	}
	return r.count(column)
}

// count returns a number of tokens. An empty cell is 0.
func (r *row) count(column string) uint64 {
	if r.Text(column) == "" {
		return 0
	}
	number, err := r.Number(column)
	if errors.Is(err, table.ErrAmbiguousNumber) && strings.Contains(r.Text(column), ",") { // nobody writes 2 tokens as 2,000
		number, err = strings.ReplaceAll(r.Text(column), ",", ""), nil
	}
	r.check(err)
	n, err := strconv.ParseUint(number, 10, countBits)
	if err != nil {
		r.fail(column, "%s is not a number of tokens; write a whole number such as 1250", textfile.Quote(r.Text(column)))
	}
	return n
}

// cost returns an amount in billionths.
func (r *row) cost(column string, unit int) int64 {
	if r.Text(column) == "0E-6176" { // OpenAI's zero
		return 0
	}
	number, err := r.Number(column)
	if r.check(err); err != nil {
		return 0
	}
	cost, err := billionths(number, unit)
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

// period returns a record for the time between two columns.
func (r *row) period(start, end string) Record {
	record := Record{Start: r.time(start), End: r.time(end)}
	if !record.End.After(record.Start) {
		r.fail(end, "%s is not after %s", textfile.Quote(r.Text(end)), start)
	}
	return record
}

// value returns a cell, or "" if it holds a placeholder for a missing value.
func (r *row) value(column string) string {
	if text := r.Text(column); text != "--" && !strings.EqualFold(text, "null") {
		return strings.Clone(typography.Replace(text))
	}
	return ""
}

// typography undoes an editor's replacements, which would hide a model's name.
var typography = strings.NewReplacer("\u00a0", " ", "\u2013", "-", "\u2014", "-")

// scope joins the values of columns.
func (r *row) scope(columns ...string) string {
	values := make([]string, len(columns))
	for i, column := range columns {
		values[i] = r.value(column)
	}
	return strings.ToLower(strings.Join(values, "|")) // false is also written False and FALSE
}
