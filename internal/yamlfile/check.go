package yamlfile

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/internal/table"
	"github.com/creto-systems/creto/internal/textfile"
)

const numberAdvice = "write numbers with a decimal point and without thousands separators, like 1250.75"

var (
	startsWithDigit = regexp.MustCompile(`^-?\d`)
	leadingZero     = regexp.MustCompile(`^[-+]?0[\d_]+$`)
	groupedNumber   = regexp.MustCompile(`^-?[\d.]+[, '’\x{a0}\x{202f}][\d., '’\x{a0}\x{202f}]+$`)
	shellFlag       = regexp.MustCompile(`^(-[a-z]*c|-Command|/[cC])$`) // precedes a script
)

// A checker compares a document with a Go type before it is decoded. The decoders' own errors lack
// the line or the value, and name Go types.
type checker struct {
	tag      string // "json" or "yaml"
	nodes    map[string]*yaml.Node
	fields   map[reflect.Type][]field
	followed map[aliasUse]bool

	doc      *Document
	roles    map[string]role // by key
	lenient  bool
	decimals bool
}

// An aliasUse is an anchored value and a type that an alias decodes it into.
type aliasUse struct {
	node *yaml.Node
	typ  reflect.Type
	role role
}

type field struct {
	name string
	typ  reflect.Type
}

func newChecker(d *Document, tag string, options []Option) *checker {
	d.nodes = map[string]*yaml.Node{}
	c := &checker{
		tag: tag, nodes: d.nodes, fields: map[reflect.Type][]field{}, followed: map[aliasUse]bool{},
		doc: d, roles: map[string]role{},
	}
	for _, option := range options {
		option(c)
	}
	return c
}

func (c *checker) check(n *yaml.Node, t reflect.Type, path string, r role) error {
	c.nodes[path] = n
	// Each use is checked once, because aliases can nest and form cycles.
	if use := (aliasUse{n.Alias, t, r}); n.Kind == yaml.AliasNode && c.tag == "yaml" && !c.followed[use] {
		c.followed[use] = true
		return c.check(n.Alias, t, path, r)
	}
	optional := t.Kind() == reflect.Pointer
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	custom := decodesItself(t)
	switch {
	case n.Kind == yaml.AliasNode:
		return nil
	case t.Kind() == reflect.Interface, t == reflect.TypeFor[yaml.Node]():
		return c.checkUntyped(n, path, r)
	case n.ShortTag() == "!!null" && (optional || !custom):
		return nil
	case custom:
	case t.Kind() == reflect.Struct, t.Kind() == reflect.Map:
		return c.checkMapping(n, t, path, r)
	case t.Kind() == reflect.Slice && t.Elem().Kind() != reflect.Uint8:
		if n.Kind != yaml.SequenceNode {
			return mismatchOfSecret(n, path, "expected a list")
		}
		for i, item := range n.Content {
			itemRole := r
			if r == roleCommand && i > 0 && shellFlag.MatchString(n.Content[i-1].Value) {
				itemRole = roleData
			}
			if err := c.check(item, t.Elem(), path+"["+strconv.Itoa(i)+"]", itemRole); err != nil {
				return err
			}
		}
		return nil
	}
	return c.checkValue(n, t, path, r)
}

func decodesItself(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return p.Implements(reflect.TypeFor[json.Unmarshaler]()) || p.Implements(reflect.TypeFor[yaml.Unmarshaler]()) ||
		p.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

func (c *checker) checkMapping(n *yaml.Node, t reflect.Type, path string, r role) error {
	if n.Kind != yaml.MappingNode {
		if strings.Contains(n.Value, ":\u00a0") {
			return mismatchOfSecret(n, path, "replace the no-break space after the colon with a normal space")
		}
		return mismatchOfSecret(n, path, "expected keys with values, written as KEY: VALUE")
	}
	lines := map[string]int{}
	for i := 0; i < len(n.Content); i += 2 {
		key, value := n.Content[i], n.Content[i+1]
		if key.ShortTag() == "!!merge" {
			if err := c.checkMerged(value, t, path, r); err != nil {
				return err
			}
			continue
		}
		if err := checkSplitNumber(n, i, path); err != nil {
			return err
		}
		name := key.Value
		if first, repeated := lines[c.fold(name)]; repeated {
			return errorAt(key.Line, "duplicate key %s, first used in line %d", join(path, name), first)
		}
		lines[c.fold(name)] = key.Line

		var typ reflect.Type
		valueRole := r
		if t.Kind() == reflect.Map {
			if err := c.checkKey(key, path, r); err != nil {
				return err
			}
			typ = t.Elem()
		} else {
			fields := c.fieldsOf(t)
			at := slices.IndexFunc(fields, func(f field) bool { return c.fold(f.name) == c.fold(name) })
			if at < 0 {
				return unknownKey(key, path, fields)
			}
			name, typ = fields[at].name, fields[at].typ
			valueRole = cmp.Or(c.roles[name], r)
		}
		if err := c.check(value, typ, join(path, name), valueRole); err != nil {
			return err
		}
	}
	return nil
}

// checkSplitNumber refuses {price: 0,50}, which parses as the price 0 and a key 50 without a value.
// i is the index of a key in the mapping n.
func checkSplitNumber(n *yaml.Node, i int, path string) error {
	key, value := n.Content[i], n.Content[i+1]
	if i > 0 && n.Style&yaml.FlowStyle != 0 && isBlank(value) && startsWithDigit.MatchString(key.Value) && startsWithDigit.MatchString(n.Content[i-1].Value) {
		return errorAt(key.Line, "%s is %s: %s", join(path, n.Content[i-2].Value), textfile.Quote(n.Content[i-1].Value+","+key.Value), numberAdvice)
	}
	return nil
}

// checkMerged checks the mappings of a merge key. It keeps the positions of the keys that override them.
func (c *checker) checkMerged(n *yaml.Node, t reflect.Type, path string, r role) error {
	merged := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		merged = n.Content
	}
	inner := *c
	inner.nodes = map[string]*yaml.Node{}
	for _, m := range merged {
		if err := inner.check(m, t, path, r); err != nil {
			return err
		}
	}
	return nil
}

// fold returns the form in which the decoder compares keys.
func (c *checker) fold(key string) string {
	if c.tag == "json" {
		return strings.ToLower(key)
	}
	return key
}

func (c *checker) fieldsOf(t reflect.Type) []field {
	fields, ok := c.fields[t]
	if ok {
		return fields
	}
	for f := range t.Fields() {
		name, options, _ := strings.Cut(f.Tag.Get(c.tag), ",")
		switch inline := strings.Contains(options, "inline") || c.tag == "json" && f.Anonymous && name == ""; {
		case inline && f.Type.Kind() == reflect.Struct:
			fields = append(fields, c.fieldsOf(f.Type)...)
		case f.IsExported() && name != "-":
			fields = append(fields, field{cmp.Or(name, strings.ToLower(f.Name)), f.Type})
		}
	}
	c.fields[t] = fields
	return fields
}

func (c *checker) checkValue(n *yaml.Node, t reflect.Type, path string, r role) error {
	if n.Kind == yaml.ScalarNode {
		switch {
		case t == reflect.TypeFor[time.Time]():
			at, err := table.ParseTime(n.Value, "")
			if err != nil {
				return errorAt(n.Line, "%s is %s: expected an unambiguous date or time, like 2026-07-31 or 2026-07-31T09:30:00+02:00", path, describe(n))
			}
			if c.tag == "json" {
				n.Tag, n.Value = "!!str", at.Format(time.RFC3339Nano)
			}
			return nil
		case t == reflect.TypeFor[time.Duration]() && c.tag == "yaml" && n.Anchor == "" && wholeDays.MatchString(n.Value):
			c.doc.days = append(c.doc.days, n)
			return nil
		case t.Kind() == reflect.String && !decodesItself(t):
			if c.tag == "json" { // in a configuration file, an alias may use the same value as a number
				n.Tag = "!!str"
			}
			return c.checkString(n, path, r)
		}
	}
	v := reflect.New(t)
	err := c.decode(n, v.Interface())
	whole := v.Elem().CanInt() || v.Elem().CanUint()
	plain := whole && !decodesItself(t) && t != reflect.TypeFor[time.Duration]()
	f, found := refusedFlaw(n.Value, n.Style == 0, roleName)
	switch {
	case err == nil && !plain:
		return c.checkNumber(n, path, r)
	case err == nil && readAsWritten(n, v.Elem()):
		return nil
	case plain && leadingZero.MatchString(n.Value):
		return mismatch(n, path, "write a whole number without leading zeros")
	case plain && pointGroups.MatchString(n.Value), whole && groupedNumber.MatchString(n.Value):
		return mismatch(n, path, "write a whole number without thousands separators, like 1000 or 1_000")
	case groupedNumber.MatchString(n.Value):
		return mismatch(n, path, numberAdvice)
	case found != "":
		return mismatchOfSecret(n, path, f.explain(found))
	case t == reflect.TypeFor[time.Duration]():
		return mismatch(n, path, "expected a duration with a unit, like 90s, 15m or 24h")
	case decodesItself(t) && n.Kind == yaml.ScalarNode && !isBlank(n) && err != nil:
		if _, wrongType := err.(*json.UnmarshalTypeError); !wrongType {
			return errorAt(n.Line, "%s: %v", path, err)
		}
		return mismatch(n, path, "expected text in quotes")
	case v.Elem().CanUint():
		return mismatch(n, path, fmt.Sprintf("expected a whole number from 0 to %d, in digits and without quotes", uint64(math.MaxUint64)>>(64-t.Bits())))
	case whole:
		return mismatch(n, path, "expected a whole number, in digits and without quotes")
	case v.Elem().CanFloat():
		return mismatch(n, path, "expected a number")
	case t.Kind() == reflect.Bool:
		return mismatch(n, path, "expected true or false")
	}
	return mismatch(n, path, "expected a single value")
}

func (c *checker) decode(n *yaml.Node, v any) error {
	if c.tag == "yaml" {
		return n.Decode(v)
	}
	var text bytes.Buffer
	if err := nodeJSON(&text, n); err != nil {
		return err
	}
	return json.Unmarshal(text.Bytes(), v)
}

func unknownKey(key *yaml.Node, path string, fields []field) error {
	names := make([]string, len(fields))
	for i, f := range fields {
		names[i] = f.name
	}
	if path != "" {
		path = " in " + path
	}
	if found := blank.FindString(key.Value); found != "" && !strings.Contains(key.Value, ":") {
		return errorAt(key.Line, "unknown key %s%s: %s", textfile.Quote(key.Value), path, invisible.explain(found))
	}
	if name, value, joined := strings.Cut(key.Value, ":"); joined {
		if mayBeSecret(name, value) {
			value = "..."
		}
		return errorAt(key.Line, "unknown key %s%s; put a normal space after the colon", textfile.Quote(name+":"+value), path)
	}
	return errorAt(key.Line, "unknown key %s%s; the keys are %s", textfile.Quote(key.Value), path, strings.Join(names, ", "))
}

func mismatch(n *yaml.Node, path, problem string) error {
	return errorAt(n.Line, "%s is %s: %s", cmp.Or(path, "the document"), describe(n), problem)
}

func describe(n *yaml.Node) string {
	switch {
	case n.Kind == yaml.SequenceNode:
		return "a list"
	case n.Kind == yaml.MappingNode:
		return "a mapping"
	case n.Value == "":
		return "empty"
	}
	return textfile.Quote(n.Value)
}

// isBlank reports whether nothing was written for a value.
func isBlank(n *yaml.Node) bool { return n.Value == "" && n.ShortTag() == "!!null" }

func join(path, key string) string {
	if path == "" {
		return key
	}
	return path + "." + key
}
