package providerfile

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/table"
	"github.com/creto-systems/creto/internal/textfile"
)

// csvLayouts is the order in which markers are tried.
var csvLayouts = []*layout{&focus, &vertexLog, &anthropicCostCSV, &anthropicUsageCSV, &openAICost, &openAIUsage, &plainCSV, &cloudWatchEvent}

func required(name string, t table.Type, aliases ...string) table.Column {
	return table.Column{Name: name, Type: t, Aliases: aliases, Required: true}
}

func optional(name string, t table.Type, aliases ...string) table.Column {
	return table.Column{Name: name, Type: t, Aliases: aliases}
}

// withText adds optional text columns.
func withText(names []string, columns ...table.Column) []table.Column {
	for _, name := range names {
		columns = append(columns, optional(name, table.Text))
	}
	return columns
}

// detectLayout returns the layout whose marker is in the earliest line of head. The default is
// plainCSV, so that the error lists the columns to which any file can be converted.
func detectLayout(head string) (_ *layout, known bool) {
	for line := range strings.Lines(head) {
		cells := strings.FieldsFunc(line, func(c rune) bool { return strings.ContainsRune(",;\t|\"", c) })
		for _, l := range csvLayouts {
			for _, marker := range l.markers {
				if slices.ContainsFunc(cells, func(cell string) bool { return table.SameName(cell, marker) }) {
					return l, true
				}
			}
		}
	}
	return &plainCSV, false
}

func (r *Reader) openCSV(head string, src io.Reader) error {
	l, known := detectLayout(head)
	if l == &openAIUsage && hasOnlyTimes(head) {
		l = &openAIUnused
	}
	rows, err := table.NewReader(r.name, src, table.Options{Columns: l.columns, RowLimit: l.rowLimit})
	switch before, _, hasJSON := strings.Cut(head, "\n{"); {
	case err == nil:
	case hasJSON:
		return r.errorf(1, "found %s before the JSON data; remove it", textfile.Quote(before))
	case known || head == "":
		return err
	default:
		return fmt.Errorf("%w; %s", err, supported)
	}
	r.format = l.Format
	r.others = slices.DeleteFunc(rows.Others(), revisedColumn.MatchString)
	slices.Sort(r.others)
	r.read = func() (Record, error) {
		next, err := rows.Next()
		if err != nil {
			return Record{}, err
		}
		return r.convert(l, next.Line, next, rows.Has)
	}
	return nil
}
