package genai

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/meter/kind"
)

// maxDepth bounds the nesting of a usage object.
const maxDepth = 8

// UnknownCountError says that a usage object or span has a count that this package cannot assign to
// a meter. Ignoring it could make tokens free or give them the wrong price.
type UnknownCountError struct {
	Field, Value string
}

// Error names the field.
func (e *UnknownCountError) Error() string {
	return fmt.Sprintf("unknown count %.200q = %.32s: no meter is known for it", e.Field, e.Value)
}

// fields holds the values of a usage object by path, and tracks which ones were read. Paths are
// compared without case, underscores and dots, so one name covers a provider's REST API and its
// SDKs. The first problem is kept in err.
type fields struct {
	byKey map[string][]*field
	keys  []string // of byKey
	err   error
}

type field struct {
	name  string // as the provider wrote it
	value any
	read  bool
}

var separators = strings.NewReplacer("_", "", ".", "")

func keyOf(path string) string { return separators.Replace(strings.ToLower(path)) }

// find returns the fields at one of this package's paths, which are ASCII. A call looks up hundreds,
// so it builds the key without allocating.
func (f *fields) find(path string) []*field {
	return f.byKey[string(appendKey(make([]byte, 0, 128), path))]
}

// hasPrefix reports whether a field may exist below a path.
func (f *fields) hasPrefix(path string) bool {
	if len(f.keys) > maxScannedKeys {
		return true
	}
	prefix := appendKey(make([]byte, 0, 128), path)
	return slices.ContainsFunc(f.keys, func(key string) bool { return len(key) >= len(prefix) && key[:len(prefix)] == string(prefix) })
}

// maxScannedKeys keeps hasPrefix from making a large object quadratic.
const maxScannedKeys = 64

func appendKey(key []byte, path string) []byte {
	for _, c := range []byte(path) {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		if c != '_' && c != '.' {
			key = append(key, c)
		}
	}
	return key
}

// add records a value and everything nested in it. Nulls are absent.
func (f *fields) add(path, name string, value any, depth int) {
	if value == nil {
		return
	}
	if depth > maxDepth {
		f.fail(fmt.Errorf("%.200q is nested more than %d levels deep", name, maxDepth))
		return
	}
	if f.byKey == nil {
		f.byKey = map[string][]*field{}
	}
	key := keyOf(path)
	f.keys = append(f.keys, key)
	f.byKey[key] = append(f.byKey[key], &field{name: name, value: value})
	switch v := value.(type) {
	case map[string]any:
		for _, child := range slices.Sorted(maps.Keys(v)) {
			f.add(path+"."+child, name+"."+child, v[child], depth+1)
		}
	case []any:
		for i, item := range v {
			f.add(element(path, i), element(name, i), item, depth+1)
		}
	}
}

func element(path string, i int) string { return path + "[" + strconv.Itoa(i) + "]" }

func (f *fields) fail(err error) {
	if f.err == nil {
		f.err = err
	}
}

func (f *fields) has(paths ...string) bool {
	return slices.ContainsFunc(paths, func(path string) bool { return f.find(path) != nil })
}

// count reads one count that has several names. Those that are not zero must agree.
func (f *fields) count(paths ...string) uint64 {
	var n uint64
	var from string
	for _, path := range paths {
		for _, x := range f.find(path) {
			x.read = true
			v, ok := wholeNumber(x.value)
			switch {
			case !ok:
				f.fail(&kind.InvalidError{Field: x.name, Reason: fmt.Sprintf("is %.32s, not a whole number from 0 to 2^48", fmt.Sprint(x.value))})
			case n == 0:
				n, from = v, x.name
			case v != 0 && v != n:
				f.fail(&InconsistentError{What: x.name + " differs from " + from, Part: v, All: n})
			}
		}
	}
	return n
}

func wholeNumber(value any) (n uint64, ok bool) {
	var err error
	switch v := value.(type) {
	case int64:
		n = uint64(v) // negative ones are out of range then
	case int:
		n = uint64(v)
	case uint64:
		n = v
	case json.Number:
		n, err = strconv.ParseUint(v.String(), 10, 64)
	case string: // as OTLP's JSON has 64-bit numbers
		n, err = strconv.ParseUint(v, 10, 64)
	default:
		return 0, false
	}
	return n, err == nil && n <= maxTokens
}

// skip accepts counts that are already included in others and have no price of their own.
func (f *fields) skip(paths ...string) {
	for _, path := range paths {
		for _, x := range f.find(path) {
			x.read = true
		}
	}
}

// text returns the first of the named strings that is not empty.
func (f *fields) text(paths ...string) string {
	for _, path := range paths {
		for _, x := range f.find(path) {
			x.read = true
			if s := f.dimension(x.name, x.value); s != "" {
				return s
			}
		}
	}
	return ""
}

// dimension checks that a value can be recorded as a dimension.
func (f *fields) dimension(name string, value any) string {
	s, ok := value.(string)
	if value != nil && (!ok || len(s) > kind.MaxDimSize) {
		f.fail(&kind.InvalidError{Field: name, Reason: fmt.Sprintf("is not a string of at most %d bytes", kind.MaxDimSize)})
		return ""
	}
	return s
}

// list returns the paths of an array's elements.
func (f *fields) list(path string) []string {
	var out []string
	for i := 0; f.has(element(path, i)); i++ {
		out = append(out, element(path, i))
	}
	return out
}

// without takes parts off a whole that includes them.
func (f *fields) without(what string, whole uint64, parts ...uint64) uint64 {
	n, err := without(what, whole, parts...)
	if err != nil {
		f.fail(err)
	}
	return n
}

// An unread number is a count, unless its name shows a timing, a rate or the provider's own price.
var (
	measureWords = []string{"time", "latency", "duration", "second", "persec", "cost", "price", "credit", "neurons", "timing", "percent", "ttft"}
	measureUnits = []string{"tps", "/s", "rate", "ratio", "speed"}
	// billedTimes are billed by their duration.
	billedTimes = []string{"audio", "video", "session", "container"}
)

func isMeasure(key, name string) bool {
	contains := func(word string) bool { return strings.Contains(key, word) }
	ends := func(unit string) bool { return strings.HasSuffix(key, unit) }
	if ends("tokens") || ends("tokencount") || slices.ContainsFunc(billedTimes, contains) && (ends("seconds") || contains("duration")) {
		return false
	}
	return slices.ContainsFunc(measureWords, contains) || slices.ContainsFunc(measureUnits, ends) ||
		strings.HasSuffix(name, "_ms") || strings.HasSuffix(name, "Ms")
}

// unread returns an error for a count that is not zero and was not read.
func (f *fields) unread() error {
	for _, key := range slices.Sorted(maps.Keys(f.byKey)) {
		for _, x := range f.byKey[key] {
			if _, isObject := x.value.(map[string]any); x.read || isObject { // its members are fields too
				continue
			}
			text := fmt.Sprint(x.value)
			if n, _ := strconv.ParseFloat(text, 64); n != 0 && !isMeasure(key, x.name) { // zero if it is not a number
				return &UnknownCountError{Field: x.name, Value: text}
			}
		}
	}
	return nil
}

// finish returns the first problem. An unknown count comes before sums that do not add up, because
// it is their likely cause.
func (f *fields) finish() error {
	if _, sums := f.err.(*InconsistentError); f.err != nil && !sums {
		return f.err
	}
	if err := f.unread(); err != nil {
		return err
	}
	return f.err
}

// under returns every combination of a parent path and a name.
func (f *fields) under(parents []string, names ...string) []string {
	var out []string
	for _, parent := range parents {
		if !f.hasPrefix(parent) { // most responses have few of the known objects
			continue
		}
		for _, name := range names {
			out = append(out, parent+"."+name)
		}
	}
	return out
}
