package table

import (
	"bufio"
	"errors"
	"io"
	"slices"
	"strings"
	"unicode"

	"github.com/creto-systems/creto/internal/textfile"
)

// The header must be within this many lines and bytes of the start.
const (
	headerSearchLines = 50
	headerSearchBytes = 64 << 10
)

const separators = ",;\t|"

// foldName returns the form in which column names are compared.
func foldName(name string) string {
	return strings.Map(func(c rune) rune {
		if unicode.IsSpace(c) || c == '_' || c == '-' || c == '\ufeff' {
			return -1
		}
		return unicode.ToLower(c)
	}, name)
}

// SameName reports whether two column names match.
func SameName(a, b string) bool { return foldName(a) == foldName(b) }

// find returns the wanted column that a header names, or nil.
func (o *Options) find(header string) *Column {
	folded := foldName(header)
	matches := func(name string) bool { return foldName(name) == folded }
	for i, c := range o.Columns {
		if matches(c.Name) || slices.ContainsFunc(c.Aliases, matches) {
			return &o.Columns[i]
		}
	}
	return nil
}

// missing returns the required columns that cells do not name.
func (o *Options) missing(cells []string) []string {
	found := map[*Column]bool{}
	for _, cell := range cells {
		found[o.find(cell)] = true
	}
	var names []string
	for i, c := range o.Columns {
		if c.Required && !found[&o.Columns[i]] {
			names = append(names, c.Name)
		}
	}
	return names
}

// splitLine returns the cells of one line, or nil if it is not valid CSV.
func splitLine(line string, separator rune) []string {
	cells, err := newCSV(strings.NewReader(line), separator).Read()
	if err != nil {
		return nil
	}
	return trimCells(cells)
}

// findHeader consumes text up to the first data row and returns the separator, which is the one
// that splits a line into the required column names.
func (t *Reader) findHeader(text *bufio.Reader) (rune, error) {
	head, err := text.Peek(headerSearchBytes)
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, err
	}
	lines := strings.SplitAfterN(string(head), "\n", headerSearchLines+1)
	lines = lines[:min(len(lines), headerSearchLines)]
	first := slices.IndexFunc(lines, hasContent)
	if first < 0 {
		return 0, t.Errorf(0, "the file is empty")
	}

	required := t.options.missing(nil)
	closest, missing := first, required
	for n, line := range lines {
		for _, separator := range separators {
			cells := splitLine(line, separator)
			lacks := t.options.missing(cells)
			if len(lacks) == 0 {
				t.headerLine, t.skipped = n+1, n+1
				if err := t.setHeader(cells); err != nil {
					return 0, err
				}
				if err := t.skipTitles(lines[:n], separator); err != nil {
					return 0, err
				}
				_, err := text.Discard(len(strings.Join(lines[:n+1], "")))
				return separator, err
			}
			if len(lacks) < len(missing) {
				closest, missing = n, lacks
			}
		}
	}

	if t.options.HeaderOptional {
		var names []string
		for _, c := range t.options.Columns {
			names = append(names, c.Name)
		}
		if err := t.setHeader(names); err != nil {
			return 0, err
		}
		for _, separator := range separators {
			if cells := splitLine(lines[first], separator); len(cells) == len(names) && t.looksLikeData(cells) {
				t.note(0, "no header; reading the columns as %s", strings.Join(names, ", "))
				return separator, nil
			}
		}
	}
	return 0, t.Errorf(closest+1, "the header needs the columns %s, but %s lacks %s",
		strings.Join(required, ", "), textfile.Quote(strings.TrimSpace(lines[closest])), strings.Join(missing, ", "))
}

// hasContent reports whether a line is more than separators or Excel's "sep=;" directive.
func hasContent(line string) bool {
	rest := strings.Trim(line, separators+" \"\n")
	return rest != "" && !strings.EqualFold(rest, "sep=")
}

func (t *Reader) setHeader(cells []string) error {
	t.header, t.index, t.types = cells, map[string]int{}, make([]Type, len(cells))
	seen := map[string]string{}
	for i, cell := range cells {
		if cell == "" {
			continue
		}
		key := strings.ToLower(cell)
		if c := t.options.find(cell); c != nil {
			key, t.index[c.Name], t.types[i] = c.Name, i, c.Type
		}
		if earlier, ok := seen[key]; ok {
			return t.Errorf(t.headerLine, "duplicate column: %s and %s mean the same; remove or rename one", textfile.Quote(earlier), textfile.Quote(cell))
		}
		seen[key] = cell
	}
	return nil
}

// skipTitles notes the lines above the header. It refuses data there, which sorting a sheet
// together with its header produces.
func (t *Reader) skipTitles(lines []string, separator rune) error {
	for n, line := range lines {
		if !hasContent(line) {
			continue
		}
		quoted := textfile.Quote(strings.TrimSpace(line))
		if cells := splitLine(line, separator); len(cells) == len(t.header) && t.looksLikeData(cells) {
			return t.Errorf(n+1, "%s looks like data, but is above the header in line %d; move or delete it", quoted, t.headerLine)
		}
		t.note(n+1, "skipped %s above the header", quoted)
	}
	return nil
}

// looksLikeData reports whether the table has required numeric columns and cells has a number in
// each of them.
func (t *Reader) looksLikeData(cells []string) bool {
	found := false
	for _, c := range t.options.Columns {
		if c.Required && (c.Type == Number || c.Type == Count) {
			if point, comma := readings(cells[t.index[c.Name]]); point == "" && comma == "" {
				return false
			}
			found = true
		}
	}
	return found
}

// isHeader recognizes the repeated header of concatenated files.
func (t *Reader) isHeader(cells []string) bool {
	return slices.EqualFunc(cells, t.header, func(cell, header string) bool {
		return strings.EqualFold(strings.TrimPrefix(cell, "\ufeff"), header)
	})
}
