// Package pricesheet converts a price list from a spreadsheet to the charges of a price book.
package pricesheet

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/creto-systems/creto/internal/table"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

const maxRows = 20_000

var columns = []table.Column{
	{Name: "meter", Required: true},
	{Name: "price", Aliases: []string{"unit_price"}, Type: table.Number, Required: true},
	{Name: "per", Type: table.Count},
	{Name: "unit"},
	{Name: "currency"},
}

// commentColumns are not dimensions unless Options.Dimensions names them.
var commentColumns = []string{"note", "notes", "comment", "comments", "description", "remark", "remarks"}

var usualDimensions = []string{kind.DimModel, kind.DimProvider, "tool"}

// Options configure Read.
type Options struct {
	table.Format
	// Currency is the book's currency. A currency column must agree with it.
	Currency string
	// Dimensions names the columns that select usage. If it is nil, they are model, provider and tool,
	// and any other must be a comment.
	Dimensions []string
}

// A List is a converted price list.
type List struct {
	// Charges has one charge per row, followed by each meter's ceiling: its highest price.
	Charges []price.Charge
	// Notes tell the user what was skipped or assumed.
	Notes []string
}

// ErrCurrency is wrapped by the error for a row in another currency than the book's.
var ErrCurrency = errors.New("wrong currency")

type dimension struct{ column, name string }

type sheet struct {
	List
	table      *table.Reader
	currency   string
	dimensions []dimension
	standard   map[string]kind.MeterBody
	lines      map[string]int // by charge ID
	ceilings   map[string]price.Charge
}

// Read converts a table with the columns meter and price. Errors call the input name.
func Read(name string, r io.Reader, o Options) (*List, error) {
	wanted := slices.DeleteFunc(slices.Clone(columns), func(c table.Column) bool {
		return !c.Required && slices.Contains(o.Dimensions, c.Name)
	})
	t, err := table.NewReader(name, r, table.Options{Columns: wanted, Format: o.Format})
	if err != nil {
		return nil, err
	}
	s := &sheet{table: t, currency: o.Currency, standard: map[string]kind.MeterBody{}, lines: map[string]int{}, ceilings: map[string]price.Charge{}}
	for _, m := range kind.Standard() {
		s.standard[m.Name] = m
	}
	if err := s.chooseDimensions(o.Dimensions); err != nil {
		return nil, err
	}
	for {
		row, err := t.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		if len(s.Charges) == maxRows {
			return nil, t.Errorf(row.Line, "the list has more than %d rows, the limit of a price book", maxRows)
		}
		if err := s.add(row); err != nil {
			return nil, err
		}
	}
	if len(s.Charges) == 0 {
		return nil, t.Errorf(0, "the file has a header but no rows")
	}
	s.Notes = slices.Concat(t.Notes(), s.Notes)
	s.addCeilings()
	return &s.List, nil
}

func (s *sheet) chooseDimensions(named []string) error {
	others := s.table.Others()
	for _, name := range named {
		if name != "" && !slices.ContainsFunc(others, func(column string) bool { return strings.EqualFold(column, name) }) {
			return s.table.Errorf(s.table.HeaderLine(), "the header has no dimension column %q", name)
		}
	}
	for _, column := range others {
		name := strings.ToLower(column)
		switch i := slices.IndexFunc(named, func(n string) bool { return strings.EqualFold(n, column) }); {
		case i >= 0:
			s.dimensions = append(s.dimensions, dimension{column, named[i]})
		case named != nil || slices.Contains(commentColumns, name):
			s.Notes = append(s.Notes, fmt.Sprintf("ignored the column %q", column))
		case slices.Contains(usualDimensions, name):
			s.dimensions = append(s.dimensions, dimension{column, name})
		default:
			return s.table.Errorf(s.table.HeaderLine(), "the column %s can select usage or be a remark; pass --dimension NAME for each column that selects usage, "+
				"or --dimension '' if none does", textfile.Quote(column))
		}
	}
	return nil
}

// option returns a cell of an optional column, unless that column serves as a dimension.
func (s *sheet) option(row table.Row, column string) string {
	if !s.table.Has(column) {
		return ""
	}
	return row.Text(column)
}

func (s *sheet) add(row table.Row) (err error) {
	c := price.Charge{Meter: row.Text("meter"), Where: map[string][]string{}, Tiers: make([]price.Tier, 1)}
	if kind.CheckMeter(c.Meter) != nil {
		return row.Errorf("meter", "%s is not a meter name; use a lowercase letter, then up to 63 lowercase letters, digits, '_', '.' or '-'", textfile.Quote(c.Meter))
	}
	if currency := s.option(row, "currency"); currency != "" && !strings.EqualFold(currency, s.currency) {
		return row.Errorf("currency", "%w: the row is in %s, but the book is in %s", ErrCurrency, textfile.Quote(currency), s.currency)
	}
	if c.Tiers[0], err = s.tier(row); err != nil {
		return err
	}
	if c.Unit, err = s.unit(row, &c); err != nil {
		return err
	}
	c.ID = c.Meter
	for _, d := range s.dimensions {
		value := row.Text(d.column)
		if value == "" {
			continue // any value
		}
		if strings.ContainsFunc(value, func(r rune) bool { return !unicode.IsPrint(r) }) {
			return row.Errorf(d.column, "%s contains a line break or an invisible character", textfile.Quote(value))
		}
		if !norm.NFC.IsNormalString(value) {
			s.Notes = append(s.Notes, row.Errorf(d.column, "%+q has decomposed accents and matches only usage that is spelled the same way", value).Error())
		}
		c.Where[d.name] = []string{value}
		c.ID += " " + value
	}
	if first, ok := s.lines[c.ID]; ok {
		return s.table.Errorf(row.Line, "%s already has a price in line %d", textfile.Quote(c.ID), first)
	}
	highest, seen := s.ceilings[c.Meter]
	if seen && highest.Unit != c.Unit {
		return row.Errorf("unit", "%q differs from %q in line %d; the rows of a meter need the same unit", c.Unit, highest.Unit, s.lines[highest.ID])
	}
	if !seen || unitPrice(highest.Tiers[0]).Less(unitPrice(c.Tiers[0])) {
		s.ceilings[c.Meter] = c
	}
	s.lines[c.ID] = row.Line
	s.Charges = append(s.Charges, c)
	return nil
}

func (s *sheet) tier(row table.Row) (t price.Tier, err error) {
	if t.Price, err = decimal(row, "price"); err != nil || s.option(row, "per") == "" {
		return t, err
	}
	if t.Per, err = decimal(row, "per"); err == nil && t.Per.IsZero() {
		err = row.Errorf("per", "%s is not above zero", textfile.Quote(row.Text("per")))
	}
	return t, err
}

func decimal(row table.Row, column string) (*price.Decimal, error) {
	text, err := row.Number(column)
	if err != nil {
		return nil, err
	}
	d, err := price.Parse(text)
	if err != nil {
		return nil, row.Errorf(column, "%w", err)
	}
	if d.Sign() < 0 {
		return nil, row.Errorf(column, "%s is negative", textfile.Quote(row.Text(column)))
	}
	return &d, nil
}

func unitPrice(t price.Tier) price.Decimal {
	if t.Per == nil {
		return *t.Price
	}
	return t.Price.Quo(*t.Per)
}

// unit returns the unit that a row's price is for. A meter without a scale needs none.
func (s *sheet) unit(row table.Row, c *price.Charge) (string, error) {
	written := s.option(row, "unit")
	m, standard := s.standard[c.Meter]
	switch {
	case !standard:
		return written, nil // publishing refuses a missing unit if the meter has a scale
	case written != "" && !namesUnit(written, m.Unit):
		return "", row.Errorf("unit", "%s is not the unit of meter %s, which is %q; put a multiple such as 1000000 in the column per", textfile.Quote(written), m.Name, m.Unit)
	case m.Scale == 0:
		return "", nil
	case written == "" && strings.HasSuffix(m.Name, "_ns"):
		return "", row.Errorf("price", "it can be per second or per nanosecond of %s; write it per second and add a column unit with the value s", m.Name)
	}
	if per := c.Tiers[0].Per; written == "" && per != nil && strings.HasSuffix(per.String(), strings.Repeat("0", int(m.Scale))) {
		return "", row.Errorf("per", "%s can count whole units (%s) or the stored 10^-%d parts of them; write it in whole units and add a column unit with the value %s",
			textfile.Quote(row.Text("per")), m.Unit, m.Scale, m.Unit)
	}
	return m.Unit, nil
}

func namesUnit(written, unit string) bool {
	long := map[string]string{"s": "second", "B": "byte"}[unit]
	singular := strings.TrimSuffix(strings.ToLower(written), "s")
	return written == unit || singular == unit || long != "" && singular == long
}

func (s *sheet) addCeilings() {
	for _, meter := range slices.Sorted(maps.Keys(s.ceilings)) {
		c := s.ceilings[meter]
		s.Charges = append(s.Charges, price.Charge{ID: price.GeneratedCeilingID(meter), Meter: meter, Unit: c.Unit, Ceiling: true, Tiers: c.Tiers})
	}
}
