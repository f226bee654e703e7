package yamlfile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/internal/textfile"
)

// A Document is a parsed YAML or JSON file. A path names one of its values, as in
// "charges[0].tiers[1].price".
type Document struct {
	root   *yaml.Node
	isJSON bool
	nodes  map[string]*yaml.Node // by path; set by Conform

	text       []byte                // of YAML
	lineBreaks [][]int               // in text; set by offset
	columns    map[int][]int         // the offsets of a line's characters; set by offset
	strings    map[*yaml.Node]string // of JSON, as they are written
	days       []*yaml.Node          // durations such as 30d
}

var (
	jsonStart   = regexp.MustCompile(`^\s*[\[{][\s\[{]*"`)
	yamlMessage = regexp.MustCompile(`(?s)^(?:yaml: )?(?:unmarshal errors:\s*)?(?:line (\d+): )?(.*)`)
)

// Parse parses one document in any encoding that package textfile reads.
func Parse(data []byte) (*Document, error) {
	text, err := textfile.Decode("", data)
	if err != nil {
		return nil, err
	}
	if json.Valid(text) {
		r := newJSONReader(text)
		root, err := r.node()
		for n := range r.strings {
			n.Style = yaml.DoubleQuotedStyle
		}
		return &Document{root: root, isJSON: true, strings: r.strings}, err
	}
	if jsonStart.Match(text) {
		return nil, CheckJSON(text)
	}
	root, err := parseYAML(text)
	if err == nil && root == nil {
		err = errEmpty()
	}
	return &Document{root: root, text: text}, err
}

// parseYAML returns the root of the only document, or nil if there is none.
func parseYAML(text []byte) (*yaml.Node, error) {
	d := yaml.NewDecoder(bytes.NewReader(text))
	var first, second yaml.Node
	if err := d.Decode(&first); errors.Is(err, io.EOF) {
		return nil, nil
	} else if err != nil {
		return nil, yamlError(text, err)
	}
	for {
		switch err := d.Decode(&second); {
		case errors.Is(err, io.EOF):
			return first.Content[0], nil
		case err != nil:
			return nil, yamlError(text, err)
		case !isBlank(second.Content[0]):
			return nil, errorAt(second.Line, "the file has more than one YAML document")
		}
	}
}

// JSON returns the document as JSON.
func (d *Document) JSON() ([]byte, error) {
	var out bytes.Buffer
	if err := nodeJSON(&out, d.root); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// Conform checks the document against the type that v points to, by its json tags, and returns JSON
// that decodes into it. It refuses unknown and repeated keys, and values with two readings (see
// Option). It converts dates and times to UTC, and unquoted numbers to strings where the type has
// a string.
func (d *Document) Conform(v any, options ...Option) ([]byte, error) {
	if err := newChecker(d, "json", options).check(d.root, reflect.TypeOf(v), "", roleNameOrPath); err != nil {
		return nil, err
	}
	return d.JSON()
}

// Decode stores the document in v as Conform describes.
func (d *Document) Decode(v any, options ...Option) error {
	text, err := d.Conform(v, options...)
	if err != nil {
		return err
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	return decoder.Decode(v)
}

// IsJSON reports whether the document is written in JSON.
func (d *Document) IsJSON() bool { return d.isJSON }

// ErrorAt returns an error with the line and the value at path. If the value is absent, the line is
// that of the nearest enclosing value. Call it after Conform or Decode.
func (d *Document) ErrorAt(path, problem string) error {
	if n := d.nodes[path]; n != nil && n.Kind == yaml.ScalarNode {
		return errorAt(n.Line, "%s is %s: %s", path, describe(n), problem)
	}
	for at := path; at != ""; at = at[:max(strings.LastIndexAny(at, ".["), 0)] {
		if n := d.nodes[at]; n != nil {
			return errorAt(n.Line, "%s: %s", path, problem)
		}
	}
	return errorAt(0, "%s is missing: %s", path, problem)
}

// IsEmpty reports whether the key at path is written, but has no value.
func (d *Document) IsEmpty(path string) bool {
	n := d.nodes[path]
	if n != nil && n.Alias != nil {
		n = n.Alias
	}
	return n != nil && n.Kind == yaml.ScalarNode && (n.Value == "" || n.ShortTag() == "!!null")
}

// EmptyPaths returns the paths for which IsEmpty holds, in the order of their lines.
func (d *Document) EmptyPaths() []string {
	paths := slices.DeleteFunc(slices.Sorted(maps.Keys(d.nodes)), func(path string) bool { return !d.IsEmpty(path) })
	slices.SortStableFunc(paths, func(a, b string) int { return cmp.Compare(d.nodes[a].Line, d.nodes[b].Line) })
	return paths
}

// IsNull reports whether the key at path is written with no value at all, not even "".
func (d *Document) IsNull(path string) bool {
	n := d.nodes[path]
	return n != nil && n.ShortTag() == "!!null"
}

// ErrorAtSecret is ErrorAt that omits a value that may contain a secret.
func (d *Document) ErrorAtSecret(path, problem string) error {
	if n := d.nodes[path]; n != nil {
		return mismatchOfSecret(n, path, problem)
	}
	return d.ErrorAt(path, problem)
}

// DecodeConfig stores a YAML document in v by its yaml tags. It refuses unknown keys and values
// with two readings. Unlike Parse, it accepts aliases and an empty file.
func DecodeConfig(data []byte, v any, options ...Option) error {
	_, err := ParseConfig(data, v, options...)
	return err
}

// ParseConfig is DecodeConfig that also returns the document, for Document.ErrorAt.
func ParseConfig(data []byte, v any, options ...Option) (*Document, error) {
	text, err := textfile.Decode("", data)
	if err != nil {
		return nil, err
	}
	root, err := parseForDecoder(text)
	if err != nil || root == nil {
		return &Document{}, err
	}
	doc := &Document{root: root, text: text}
	if err := newChecker(doc, "yaml", options).check(root, reflect.TypeOf(v), "", roleNameOrPath); err != nil {
		return nil, err
	}
	d := yaml.NewDecoder(bytes.NewReader(doc.textInHours()))
	d.KnownFields(true)
	if err := d.Decode(v); err != nil {
		// Only values behind an alias get here.
		line, _ := splitMessage(err)
		return nil, syntaxError(text, line, "invalid value", "it does not fit where an alias uses it")
	}
	return doc, nil
}

func errEmpty() error { return errorAt(0, "the file is empty") }

func errorAt(line int, format string, args ...any) error {
	return &textfile.Error{Line: line, Problem: fmt.Sprintf(format, args...)}
}

func splitMessage(err error) (line int, problem string) {
	m := yamlMessage.FindStringSubmatch(err.Error())
	line, _ = strconv.Atoi(m[1])
	return line, m[2]
}

// pasteMistakes are common causes of syntax errors. The parser often reports them at another line.
var pasteMistakes = []struct {
	pattern *regexp.Regexp
	problem string
}{
	{regexp.MustCompile("(?m)^```"), "remove the Markdown code fence"},
	{regexp.MustCompile(`(?m)^[^#\n]*?(?:^ *|[:-])\x{a0}`), "replace the no-break space with a normal space"},
	{regexp.MustCompile(`(?m)^[^#\n]*(?:\[|[\[{][^#\n]*[:,]) *\$\{`), "${NAME} is not expanded; write the value, or the variable's name for a key that ends in _env"},
	{regexp.MustCompile(`(?m)^ *\t[ \t]*[^\s#]`), "indent with spaces, not tabs"},
}

func yamlError(text []byte, err error) error {
	for _, m := range pasteMistakes {
		if at := m.pattern.FindIndex(text); at != nil {
			return syntaxError(text, 1+bytes.Count(text[:at[0]], []byte("\n")), "invalid YAML", m.problem)
		}
	}
	line, problem := splitMessage(err)
	if line == 0 {
		return errorAt(0, "invalid YAML: %s", problem)
	}
	return errorAt(line, "invalid YAML in or below this line: %s", problem)
}

// syntaxError quotes the line if it is short enough to show the mistake and has no secret.
func syntaxError(text []byte, line int, what, problem string) error {
	if lines := bytes.SplitN(text, []byte("\n"), line+1); line > 0 && line <= len(lines) {
		if source := string(bytes.Trim(lines[line-1], " ")); source != "" && len(source) <= 80 && !mayBeSecret(source, source) {
			what += " in " + textfile.Quote(source)
		}
	}
	return errorAt(line, "%s: %s", what, problem)
}
