package yamlfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// CheckJSON reports the line of the first syntax error in a JSON document.
func CheckJSON(text []byte) error {
	if json.Valid(text) {
		return nil
	}
	if len(bytes.TrimSpace(text)) == 0 {
		return errEmpty()
	}
	err := json.Unmarshal(text, new(json.RawMessage))
	end := len(text)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		_, size := utf8.DecodeLastRune(text[:syntax.Offset])
		end = int(syntax.Offset) - size
	}
	problem := err.Error()
	switch {
	case strings.Contains(problem, "after top-level value"):
		problem = "unexpected content after the document"
	case end < len(text) && text[end] >= 0x80 && strings.HasPrefix(problem, "invalid character"):
		// The code point tells apart characters that look alike.
		problem = fmt.Sprintf("invalid character %#U", bytes.Runes(text[end:min(end+4, len(text))])[0])
	}
	return syntaxError(text, 1+bytes.Count(text[:end], []byte("\n")), "invalid JSON", problem)
}

// jsonReader converts valid JSON to YAML nodes with line numbers. The YAML parser cannot do this,
// because it refuses some JSON escapes.
type jsonReader struct {
	*json.Decoder
	text    []byte
	offset  int64
	line    int
	strings map[*yaml.Node]string // as they are written
}

func newJSONReader(text []byte) *jsonReader {
	r := &jsonReader{Decoder: json.NewDecoder(bytes.NewReader(text)), text: text, line: 1, strings: map[*yaml.Node]string{}}
	r.UseNumber()
	return r
}

func (r *jsonReader) node() (*yaml.Node, error) {
	token, err := r.Token()
	if err != nil {
		return nil, err
	}
	read := r.text[r.offset:r.InputOffset()]
	r.line += bytes.Count(read, []byte("\n"))
	r.offset = r.InputOffset()
	n := &yaml.Node{Kind: yaml.ScalarNode, Line: r.line}
	switch t := token.(type) {
	case nil:
		n.Value = "null"
	case string:
		n.Tag, n.Value = "!!str", t
		r.strings[n] = string(read[bytes.IndexByte(read, '"')+1 : len(read)-1])
	case json.Delim:
		n.Kind = yaml.SequenceNode
		if t == '{' {
			n.Kind = yaml.MappingNode
		}
		for r.More() {
			child, err := r.node()
			if err != nil {
				return nil, err
			}
			n.Content = append(n.Content, child)
		}
		_, err = r.Token()
	default:
		n.Value = fmt.Sprint(t)
	}
	return n, err
}
