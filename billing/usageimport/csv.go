package usageimport

import (
	"encoding/json"
	"errors"
	"io"
	"maps"
	"slices"

	"github.com/creto-systems/creto/internal/table"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/meter/ingest"
	"github.com/creto-systems/creto/meter/kind"
)

// eventColumns are the columns that are not properties.
var eventColumns = []table.Column{
	{Name: "id", Aliases: []string{"transaction_id"}, Required: true},
	{Name: "time", Aliases: []string{"timestamp"}, Type: table.Time, Required: true},
	{Name: "type", Aliases: []string{"code"}, Required: true},
	{Name: "subject", Aliases: []string{"external_customer_id"}},
	{Name: "external_subscription_id"},
	{Name: "source"},
	{Name: "properties", Aliases: []string{"data"}},
}

// layout maps a table's columns to the properties that meters and prices use.
type layout struct {
	mapper   *ingest.Mapper
	used     map[string][]string // properties by event type
	columns  []table.Column      // eventColumns, then the properties
	columnOf map[string]string   // by property, except those named like one of eventColumns
}

func newLayout(mapper *ingest.Mapper) *layout {
	l := &layout{mapper: mapper, used: mapper.Properties(), columns: slices.Clone(eventColumns), columnOf: make(map[string]string)}
	for _, eventType := range slices.Sorted(maps.Keys(l.used)) {
		for _, name := range l.used[eventType] {
			matches := func(other string) bool { return table.SameName(name, other) }
			i := slices.IndexFunc(l.columns, func(c table.Column) bool { return matches(c.Name) || slices.ContainsFunc(c.Aliases, matches) })
			if i < 0 { // cellType decides for each row whether it is a number
				i, l.columns = len(l.columns), append(l.columns, table.Column{Name: name, Type: table.Number})
			}
			if i >= len(eventColumns) {
				l.columnOf[name] = l.columns[i].Name
			}
		}
	}
	return l
}

// properties returns the row's type and the properties that meters and prices use, as text.
func (l *layout) properties(row table.Row) (*ingest.Event, error) {
	e := &ingest.Event{Type: row.Text("type")}
	if text := row.Text("properties"); text != "" {
		if err := ingest.Decode([]byte(text), &e.Properties); err != nil {
			return nil, row.Errorf("properties", "%w", err)
		}
	}
	if e.Properties == nil {
		e.Properties = make(map[string]any)
	}
	for _, name := range l.used[e.Type] {
		if column, ok := l.columnOf[name]; ok {
			if err := addProperty(e, name, row, column); err != nil {
				return nil, err
			}
		}
	}
	return e, nil
}

// cellType returns how the meters that count a row read one of its cells.
func (l *layout) cellType(row table.Row, column string) table.Type {
	e, err := l.properties(row)
	if err != nil {
		return table.Text // event refuses the row
	}
	var whole, decimal bool
	for name, meters := range l.mapper.Amounts(e) {
		for _, m := range meters {
			if l.columnOf[name] == column {
				fractions := m.Scale > 0 || m.Rounding != kind.RoundNone
				whole, decimal = whole || !fractions, decimal || fractions
			}
		}
	}
	switch {
	case whole && decimal:
		return table.Mixed
	case whole:
		return table.Count
	case decimal:
		return table.Number
	}
	return table.Text
}

// unused returns the columns that no meter or price of an event type uses, by their header. It
// fails if a column could be either a property or a field of the event.
func (l *layout) unused(t *table.Reader, eventType string) (map[string]string, error) {
	columns := make(map[string]string)
	for _, header := range t.Others() {
		columns[header] = header
	}
	for _, c := range l.columns[len(eventColumns):] {
		if t.Has(c.Name) {
			columns[t.Header(c.Name)] = c.Name
		}
	}
	for _, name := range l.used[eventType] {
		if column, ok := l.columnOf[name]; ok {
			delete(columns, t.Header(column))
			continue
		}
		for _, c := range eventColumns {
			if header := t.Header(c.Name); table.SameName(header, name) && !t.Has("properties") {
				return nil, t.Errorf(t.HeaderLine(), "column %s is the event's %s, but a meter or price of event type %s uses a property of that name; add a column properties, with JSON such as {%q: …}",
					textfile.Quote(header), c.Name, textfile.Quote(eventType), name)
			}
		}
	}
	return columns, nil
}

// event returns a row's event. Unused columns become properties under their own header.
func (l *layout) event(row table.Row, unused map[string]string) (*ingest.Event, error) {
	e, err := l.properties(row)
	if err != nil {
		return nil, err
	}
	if err := setFields(e, row); err != nil {
		return nil, err
	}
	amounts := l.mapper.Amounts(e)
	for _, name := range l.used[e.Type] {
		if column, ok := l.columnOf[name]; ok && len(amounts[name]) > 0 && row.Text(column) != "" {
			number, err := row.Number(column)
			if err != nil {
				return nil, err
			}
			e.Properties[name] = json.Number(number)
		}
	}
	for _, header := range slices.Sorted(maps.Keys(unused)) {
		if err := addProperty(e, header, row, unused[header]); err != nil {
			return nil, err
		}
	}
	return e, nil
}

func (f *file) readTable(r io.Reader) error {
	l := newLayout(f.mapper)
	t, err := table.NewReader(f.name, r, table.Options{Columns: l.columns, CellType: l.cellType, Format: f.format})
	if err != nil {
		return err
	}
	if !t.Has("subject") && !t.Has("external_subscription_id") {
		return t.Errorf(t.HeaderLine(), "the header needs the column subject or external_subscription_id")
	}
	unused := make(map[string]map[string]string) // by event type
	for {
		row, err := t.Next()
		if errors.Is(err, io.EOF) {
			f.notes = t.Notes()
			return nil
		}
		if err != nil {
			return err
		}
		eventType := row.Text("type")
		if unused[eventType] == nil {
			if unused[eventType], err = l.unused(t, eventType); err != nil {
				return err
			}
		}
		e, err := l.event(row, unused[eventType])
		if err != nil {
			return err
		}
		if err := f.emit(row.Line, e); err != nil {
			return f.errorf(row.Line, "%v", err)
		}
	}
}

// setFields makes e a Lago event if the row names a subscription, and a CloudEvent otherwise. The
// event then has the same key as in a JSON file.
func setFields(e *ingest.Event, row table.Row) error {
	e.Format, e.ID, e.Source, e.Subject = ingest.CloudEvents, row.Text("id"), row.Text("source"), row.Text("subject")
	if subscription := row.Text("external_subscription_id"); subscription != "" {
		e.Format, e.Subject = ingest.Lago, subscription
	}
	for _, column := range []string{"id", "type"} {
		if row.Text(column) == "" {
			return row.Errorf(column, "a value is required")
		}
	}
	t, err := row.Time("time")
	if err != nil {
		return err
	}
	if e.Time, err = ingest.Nanoseconds(t); err != nil {
		return row.Errorf("time", "%w", err)
	}
	return nil
}

func addProperty(e *ingest.Event, name string, row table.Row, column string) error {
	text := row.Text(column)
	if text == "" {
		return nil
	}
	if e.Has(name) {
		return row.Errorf(column, "the column properties sets it, too")
	}
	e.Properties[name] = text
	return nil
}
