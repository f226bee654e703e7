package cmdenv

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"sort"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/internal/yamlfile"
	"github.com/creto-systems/creto/meter/price"
)

// formats are the values of -o.
var formats = []string{"table", "json", "jsonl", "yaml"}

// Count is a number that may exceed what JSON readers keep exactly: beyond 2^53 it is a string.
type Count uint64

func (c Count) MarshalJSON() ([]byte, error) {
	s := strconv.FormatUint(uint64(c), 10)
	if c > 1<<53 {
		return []byte(`"` + s + `"`), nil
	}
	return []byte(s), nil
}

func (c Count) String() string { return strconv.FormatUint(uint64(c), 10) }

// Instant is a time in RFC 3339 with nanoseconds, UTC; the zero value is "".
type Instant time.Time

func InstantNs(ns int64) Instant {
	if ns == 0 {
		return Instant{}
	}
	return Instant(time.Unix(0, ns).UTC())
}

func (t Instant) String() string {
	if time.Time(t).IsZero() {
		return ""
	}
	return time.Time(t).UTC().Format(time.RFC3339Nano)
}

func (t Instant) MarshalJSON() ([]byte, error) { return json.Marshal(t.String()) }

// Identified is a value whose id -q prints.
type Identified interface{ QuietID() string }

// PrintObject prints one value: a table is "name  value" lines, one for each field.
//
// Names come from the json tags; a field tagged table:"-" is left out of tables. In a field
// tagged table:"account", "identity" or "customer", tables show names instead of IDs. A Count
// tagged table:"quantity" is shown in the unit of the meter that the field Meter beside it names, and
// so is a Count in a map by meter. table:"limit" is the same, but a table shows "unlimited" if the
// field Unlimited beside it is true.
func (env *Env) PrintObject(v Identified) error {
	if env.Settings.Quiet {
		_, err := fmt.Fprintln(env.Stdout(), v.QuietID())
		return err
	}
	switch env.Settings.Output {
	case "json":
		return WriteJSON(env.Stdout(), v, "  ")
	case "jsonl":
		return WriteJSON(env.Stdout(), v, "")
	case "yaml":
		return WriteYAML(env.Stdout(), v)
	}
	w := tabwriter.NewWriter(env.Stdout(), 0, 0, 2, ' ', 0)
	for _, f := range fields(reflect.TypeOf(v)) {
		text := f.text(env, v)
		if text == "" {
			continue
		}
		lines := strings.Split(text, "\n")
		fmt.Fprintf(w, "%s\t%s\n", strings.ReplaceAll(f.name, "_", " "), lines[0])
		for _, l := range lines[1:] {
			fmt.Fprintf(w, "\t%s\n", l)
		}
	}
	return w.Flush()
}

// PrintList prints values of one type: a table has one row for each. An empty list is [] in JSON and YAML, and nothing but talk in
// a table.
func PrintList[T Identified](env *Env, rows []T) error {
	s := NewStream[T](env)
	for _, r := range rows {
		if err := s.Add(r); err != nil {
			return err
		}
	}
	return s.Close()
}

// Stream prints values as they come, as far as the format allows: a table and JSON are written at the end, unless flushEach.
type Stream[T Identified] struct {
	env  *Env
	rows []T
	n    int
	w    *tabwriter.Writer
	Live bool // nobody waits for an end: write each value at once

	widths []int // of the columns of a live table: a column that once was wider stays so
}

func NewStream[T Identified](env *Env) *Stream[T] { return &Stream[T]{env: env} }

func (s *Stream[T]) Add(v T) error {
	s.n++
	switch {
	case s.env.Settings.Quiet:
		_, err := fmt.Fprintln(s.env.Stdout(), v.QuietID())
		return err
	case s.env.Settings.Output == "jsonl", s.env.Settings.Output == "json" && s.Live:
		return WriteJSON(s.env.Stdout(), v, "")
	case s.env.Settings.Output == "table" && s.Live:
		return s.row(v)
	}
	s.rows = append(s.rows, v)
	if s.Live {
		defer func() { s.rows = nil }()
		return WriteYAML(s.env.Stdout(), s.rows)
	}
	return nil
}

func (s *Stream[T]) row(v T) error {
	fs := fields(reflect.TypeOf(v))
	cells := make([]string, len(fs))
	for i, f := range fs {
		cells[i] = strings.ReplaceAll(f.text(s.env, v), "\n", " ")
		if cells[i] == "" {
			cells[i] = "-"
		}
	}
	lines := [][]string{cells}
	if s.w == nil {
		s.w = tabwriter.NewWriter(s.env.Stdout(), 0, 0, 2, ' ', 0)
		s.widths = make([]int, len(fs))
		names := make([]string, len(fs))
		for i, f := range fs {
			names[i] = strings.ToUpper(f.name)
		}
		lines = [][]string{names, cells}
	}
	for _, l := range lines {
		if s.Live {
			s.pad(l)
		}
		fmt.Fprintln(s.w, strings.Join(l, "\t"))
	}
	if s.Live {
		return s.w.Flush()
	}
	return nil
}

// pad makes cells as wide as those above them, which are on the screen already.
func (s *Stream[T]) pad(cells []string) {
	for i := range cells[:len(cells)-1] {
		s.widths[i] = max(s.widths[i], utf8.RuneCountInString(cells[i]))
		cells[i] += strings.Repeat(" ", s.widths[i]-utf8.RuneCountInString(cells[i]))
	}
}

func (s *Stream[T]) Close() error {
	if s.env.Settings.Quiet || s.Live {
		return nil
	}
	switch s.env.Settings.Output {
	case "json":
		if s.rows == nil {
			s.rows = []T{}
		}
		return WriteJSON(s.env.Stdout(), s.rows, "  ")
	case "yaml":
		if s.rows == nil {
			s.rows = []T{}
		}
		return WriteYAML(s.env.Stdout(), s.rows)
	case "table":
		prefetchLabels(s.env, s.rows)
		for _, v := range s.rows {
			if err := s.row(v); err != nil {
				return err
			}
		}
		if s.rows = nil; s.w == nil {
			s.env.Infof("none")
			return nil
		}
		return s.w.Flush()
	}
	return nil
}

type field struct {
	name  string
	index []int
	omit  bool       // a zero value is left out of JSON, so tables show nothing for it
	kind  names.Kind // of the IDs in the field, if any
}

// text is the field of a value in a table.
func (f field) text(env *Env, v any) string {
	return short(f.cell(env, reflect.Indirect(reflect.ValueOf(v))))
}

// cell is the text of the field in a struct, with names and money if the field is tagged.
func (f field) cell(env *Env, in reflect.Value) string {
	switch x := in.FieldByIndex(f.index); {
	case f.omit && x.IsZero():
		return ""
	case f.kind == "":
		return cell(env, x)
	case f.kind == "limit" && env.Settings.Output == "table" && in.FieldByName("Unlimited").Bool():
		return "unlimited"
	case f.kind == "quantity", f.kind == "limit":
		return env.Quantity(in.FieldByName("Meter").String(), x.Uint())
	default:
		return env.Label(f.kind, cell(env, x))
	}
}

// maxCell bounds one line of a cell, in characters: keys and signatures are for JSON.
const maxCell = 160

func short(s string) string {
	lines := strings.Split(s, "\n")
	for i, l := range lines {
		if r := []rune(l); len(r) > maxCell {
			lines[i] = fmt.Sprintf("%s… (%d characters; -o json shows all)", string(r[:maxCell-40]), len(r))
		}
	}
	return strings.Join(lines, "\n")
}

// fields lists the fields of a struct that tables show, those of embedded structs in place.
func fields(t reflect.Type) []field {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	var out []field
	for i := range t.NumField() {
		f := t.Field(i)
		if f.Anonymous {
			for _, g := range fields(f.Type) {
				out = append(out, field{g.name, append([]int{i}, g.index...), g.omit, g.kind})
			}
			continue
		}
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "" || name == "-" || f.Tag.Get("table") == "-" {
			continue
		}
		out = append(out, field{name, []int{i}, strings.Contains(options, "omit"), names.Kind(f.Tag.Get("table"))})
	}
	return out
}

// cell is the text of one value in a table.
func cell(env *Env, v reflect.Value) string {
	if !v.IsValid() || v.Kind() == reflect.Pointer && v.IsNil() {
		return ""
	}
	if s, ok := v.Interface().(fmt.Stringer); ok {
		return s.String()
	}
	switch v.Kind() {
	case reflect.Pointer:
		return cell(env, v.Elem())
	case reflect.Slice:
		if v.Len() == 0 {
			return ""
		}
		parts := make([]string, v.Len())
		for i := range parts {
			parts[i] = cell(env, v.Index(i))
		}
		sep := ", "
		if v.Type().Elem().Kind() == reflect.Struct {
			sep = "\n"
		}
		return strings.Join(parts, sep)
	case reflect.Map:
		if v.Type().Elem().Kind() == reflect.Interface { // a body or a detail
			return mapCell(env, v)
		}
		var parts []string
		for _, k := range v.MapKeys() {
			text := cell(env, v.MapIndex(k))
			if n, ok := v.MapIndex(k).Interface().(Count); ok {
				text = env.Quantity(cell(env, k), uint64(n))
			}
			parts = append(parts, cell(env, k)+"="+text)
		}
		sort.Strings(parts)
		return strings.Join(parts, " ")
	case reflect.Struct:
		var parts []string
		for _, f := range fields(v.Type()) {
			if s := f.cell(env, v); s != "" {
				parts = append(parts, f.name+"="+s)
			}
		}
		return strings.Join(parts, " ")
	case reflect.Interface:
		return cell(env, v.Elem())
	}
	return fmt.Sprint(v.Interface())
}

// mapCell shows a decoded body: one line for each key.
func mapCell(env *Env, v reflect.Value) string {
	var parts []string
	for _, k := range v.MapKeys() {
		parts = append(parts, cell(env, k)+": "+cell(env, v.MapIndex(k)))
	}
	sort.Strings(parts)
	return strings.Join(parts, "\n")
}

func WriteJSON(w io.Writer, v any, indent string) error {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	e.SetIndent("", indent)
	return e.Encode(v)
}

// WriteYAML writes what JSON would, in block form: the names and the order are JSON's.
func WriteYAML(w io.Writer, v any) error {
	var b bytes.Buffer
	if err := WriteJSON(&b, v, ""); err != nil {
		return err
	}
	var n yaml.Node
	if err := yaml.Unmarshal([]byte(visibleYAML(b.String())), &n); err != nil {
		return fmt.Errorf("format YAML: %w", err)
	}
	block(&n)
	b.Reset()
	e := yaml.NewEncoder(&b)
	e.SetIndent(2)
	if err := errors.Join(e.Encode(&n), e.Close()); err != nil {
		return fmt.Errorf("format YAML: %w", err)
	}
	text := b.Bytes()
	if _, isBook := v.(*price.Book); isBook { // people save it and load it again
		var err error
		if text, err = yamlfile.Escape(text); err != nil {
			return fmt.Errorf("format YAML: %w", err)
		}
	}
	_, err := io.WriteString(w, visibleYAML(string(text)))
	return err
}

func block(n *yaml.Node) {
	switch {
	case n.Kind == yaml.ScalarNode && n.Tag == "!!str" && strings.IndexFunc(n.Value, Hidden) >= 0:
		n.Style = yaml.DoubleQuotedStyle // in which escapes count
	case n.Kind == yaml.ScalarNode && n.Tag == "!!str" && strings.TrimLeft(n.Value, " \t\n") != n.Value && strings.Contains(n.Value, "\n"):
		n.Style = yaml.DoubleQuotedStyle // the encoder's block form loses leading white space
	case n.Kind == yaml.ScalarNode && n.Tag == "!!str":
		n.Style = 0
	case len(n.Content) > 0:
		n.Style = 0
	}
	for _, c := range n.Content {
		block(c)
	}
}

// SayLimited tells the reader of a table that --limit ended it. A page can be the last one although
// it has a cursor, so further rows are not certain.
func (env *Env) SayLimited(limit uint) {
	if env.Settings.Output == "table" && !env.Settings.Quiet {
		env.Infof("the list stops at --limit %d, and there may be more; pass --limit 0 for all", limit)
	}
}

// PrintPages prints lists page by page, at most limit rows (0 = all).
func PrintPages[T Identified](env *Env, limit uint32, fetch func(size uint32, cursor string) ([]T, string, error)) error {
	const page = 500
	s := NewStream[T](env)
	cursor := ""
	for {
		size := uint32(page)
		if limit > 0 {
			size = min(size, limit-uint32(s.n))
		}
		rows, next, err := fetch(size, cursor)
		if err != nil {
			return err
		}
		for i, r := range rows {
			if err := s.Add(r); err != nil {
				return err
			}
			if limit > 0 && s.n >= int(limit) {
				err := s.Close()
				if err == nil && (i < len(rows)-1 || next != "") {
					env.SayLimited(uint(limit))
				}
				return err
			}
		}
		if next == "" || next == cursor {
			return s.Close()
		}
		cursor = next
	}
}
