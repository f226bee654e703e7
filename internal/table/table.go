// Package table reads CSV and TSV files as spreadsheets and exports write them. It finds columns by
// their header, detects the separator, skips title, blank and total rows, and parses numbers and
// times in their common local forms. A value with two possible meanings is an error unless the rest
// of the file or a Format decides it.
//
// A Reader streams its input and holds only a bounded number of rows.
package table

import (
	"bufio"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/textfile"
)

const (
	// MaxRowSize is the size limit of one row, in bytes.
	MaxRowSize = 1 << 20
	// The reader looks this far ahead for values that reveal the decimal mark and the date order.
	lookaheadRows  = 10_000
	lookaheadBytes = 4 << 20
	maxNotes       = 20
)

// Type is the kind of value that a column holds.
type Type int

const (
	Text   Type = iota
	Number      // a decimal number, such as a price
	Count       // a number that is normally whole, so 1.000 is not taken for 1 without a Format
	Time
	Mixed // used both as a Number and as a Count, so the two must read it alike
)

// A Column is a column that the caller wants. Names match regardless of case, spaces, underscores
// and hyphens.
type Column struct {
	Name     string
	Aliases  []string
	Type     Type
	Required bool
}

// Format decides ambiguous values. Its zero value infers both settings from the file.
type Format struct {
	DecimalMark DecimalMark
	DateOrder   DateOrder
}

// Options configure a Reader.
type Options struct {
	// Columns must include a required column, by which the header is recognized.
	Columns []Column
	// HeaderOptional accepts a file without a header if it has exactly Columns, in that order.
	HeaderOptional bool
	// CellType, if set, gives each cell of a Number column its own type: Text, Number, Count or
	// Mixed. It is called with the column's Name, possibly before NewReader returns.
	CellType func(row Row, column string) Type
	// RowLimit, if set, replaces MaxRowSize.
	RowLimit int
	Format
}

// These errors are wrapped by the errors for values that a Format would decide.
var (
	ErrAmbiguousNumber = errors.New("ambiguous number")
	ErrAmbiguousDate   = errors.New("ambiguous date")
)

// A Reader reads the data rows of a table.
type Reader struct {
	name    string
	options Options
	source  *rowLimiter
	csv     *csv.Reader
	skipped int // lines above the first one that csv reads

	header     []string
	headerLine int
	index      map[string]int // position of each wanted column that the file has
	types      []Type         // by position

	ahead []Row
	err   error // returned once ahead is empty

	marks  inference[DecimalMark]
	orders inference[DateOrder]
	sums   []float64 // by position; used only to recognize total rows
	notes  []string
}

// NewReader reads r up to its header. It decodes r with package textfile. Errors call the input
// name.
func NewReader(name string, r io.Reader, o Options) (*Reader, error) {
	o.RowLimit = cmp.Or(o.RowLimit, MaxRowSize)
	t := &Reader{name: name, options: o}
	text := bufio.NewReaderSize(textfile.NewReader(name, r), headerSearchBytes)
	separator, err := t.findHeader(text)
	if err != nil {
		return nil, err
	}
	t.source = &rowLimiter{r: text}
	t.csv = newCSV(t.source, separator)
	t.sums = make([]float64, len(t.header))
	for t.err == nil && len(t.ahead) < lookaheadRows && t.csv.InputOffset() < lookaheadBytes {
		var row Row
		if row, t.err = t.read(); t.err == nil {
			t.ahead = append(t.ahead, row)
		}
	}
	return t, nil
}

// Next returns the next data row, or io.EOF after the last one.
func (t *Reader) Next() (row Row, err error) {
	if len(t.ahead) > 0 {
		row, t.ahead = t.ahead[0], t.ahead[1:]
		return row, nil
	}
	if t.err == nil {
		row, t.err = t.read()
	}
	return row, t.err
}

// Has reports whether the file has the wanted column with this Name.
func (t *Reader) Has(column string) bool {
	_, ok := t.index[column]
	return ok
}

// Header returns the file's spelling of the wanted column with this Name, or "".
func (t *Reader) Header(column string) string {
	if i, ok := t.index[column]; ok {
		return t.header[i]
	}
	return ""
}

// Others returns the headers of the columns that were not asked for, as the file spells them.
// Row.Text accepts them as column names.
func (t *Reader) Others() []string {
	var others []string
	for _, h := range t.header {
		if h != "" && t.options.find(h) == nil {
			others = append(others, h)
		}
	}
	return others
}

// Notes describes the title and total rows skipped so far and any assumption about the layout.
// Commands show them to the user after the last row.
func (t *Reader) Notes() []string { return t.notes }

// Errorf returns an error about a line of the file, or about the whole file if line is 0.
func (t *Reader) Errorf(line int, format string, args ...any) error {
	return &textfile.Error{File: t.name, Line: line, Problem: fmt.Sprintf(format, args...)}
}

// HeaderLine returns the line number of the header, or 0 if the file has none.
func (t *Reader) HeaderLine() int { return t.headerLine }

func (t *Reader) note(line int, format string, args ...any) {
	switch {
	case len(t.notes) < maxNotes:
		t.notes = append(t.notes, t.Errorf(line, format, args...).Error())
	case len(t.notes) == maxNotes:
		t.notes = append(t.notes, t.Errorf(line, "skipped this row and possibly later ones like it").Error())
	}
}

// read returns the next data row of the input.
func (t *Reader) read() (Row, error) {
	for {
		t.source.left = t.options.RowLimit
		cells, err := t.csv.Read()
		if err != nil {
			return Row{}, t.syntaxError(err)
		}
		line, _ := t.csv.FieldPos(0)
		row := Row{Line: line + t.skipped, table: t, cells: trimCells(cells)}
		t.source.lastLine = row.Line
		switch {
		case firstValue(cells) == "", t.isHeader(cells):
		case t.isTotal(row):
			t.note(row.Line, "skipped the total row %s", t.quoteRow(cells))
		default:
			if err := t.checkWidth(row); err != nil {
				return Row{}, err
			}
			return row, t.observe(row)
		}
	}
}

func (t *Reader) syntaxError(err error) error {
	var syntax *csv.ParseError
	switch {
	case errors.Is(err, errRowTooLong):
		return t.Errorf(t.source.lastLine+1, "the row is longer than %d bytes; check for an unclosed quote", t.options.RowLimit)
	case errors.As(err, &syntax):
		return t.Errorf(syntax.StartLine+t.skipped,
			`unclosed or misplaced quote; put the whole value in quotes and write a quote inside it as ""`)
	}
	return err
}

// checkWidth refuses a row whose values may have moved to other columns. Only leading columns may
// lack a header, as a data frame's index does.
func (t *Reader) checkWidth(row Row) error {
	named := len(t.header)
	for t.header[named-1] == "" {
		named--
	}
	if len(row.cells) < named || firstValue(row.cells[named:]) != "" {
		hint := ""
		if len(row.cells) > named && t.csv.Comma == ',' {
			hint = "; put values that contain a comma in quotes"
		}
		return t.Errorf(row.Line, "found %d columns in %s, but the header has %d%s", len(row.cells), t.quoteRow(row.cells), named, hint)
	}
	for i, h := range t.header[:named] {
		if h == "" && row.cells[i] != "" && firstValue(t.header[:i]) != "" {
			return t.Errorf(row.Line, "value %s is in a column that has no header", textfile.Quote(row.cells[i]))
		}
	}
	return nil
}

func (t *Reader) quoteRow(cells []string) string {
	return textfile.Quote(strings.Join(cells, string(t.csv.Comma)))
}

func newCSV(r io.Reader, separator rune) *csv.Reader {
	c := csv.NewReader(r)
	c.Comma, c.FieldsPerRecord, c.TrimLeadingSpace = separator, -1, separator != '\t'
	return c
}

func trimCells(cells []string) []string {
	for i := range cells {
		cells[i] = strings.TrimSpace(cells[i])
	}
	return cells
}

func firstValue(cells []string) string {
	if i := slices.IndexFunc(cells, func(s string) bool { return s != "" }); i >= 0 {
		return cells[i]
	}
	return ""
}

var errRowTooLong = errors.New("row too long")

// rowLimiter keeps an unclosed quote from pulling the rest of a large file into memory.
type rowLimiter struct {
	r        io.Reader
	left     int
	lastLine int // of the last complete row
}

func (l *rowLimiter) Read(p []byte) (int, error) {
	if l.left < 0 {
		return 0, errRowTooLong
	}
	n, err := l.r.Read(p)
	l.left -= n
	return n, err
}
