package yamlfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/internal/textfile"
)

// MaxSize is the size limit, in bytes, of a price book, usage list or manifest file.
const MaxSize = 4 << 20

// Read returns the text of a file of at most MaxSize bytes.
func Read(name string) ([]byte, error) { return textfile.Read(name, MaxSize) }

func nodeJSON(out *bytes.Buffer, n *yaml.Node) error {
	switch n.Kind {
	case yaml.MappingNode:
		out.WriteByte('{')
		for i := 0; i < len(n.Content); i += 2 {
			if i > 0 {
				out.WriteByte(',')
			}
			if n.Content[i].Kind != yaml.ScalarNode {
				return errorAt(n.Content[i].Line, "a key must be a single value")
			}
			writeText(out, n.Content[i].Value)
			out.WriteByte(':')
			if err := nodeJSON(out, n.Content[i+1]); err != nil {
				return err
			}
		}
		out.WriteByte('}')
	case yaml.SequenceNode:
		out.WriteByte('[')
		for i, c := range n.Content {
			if i > 0 {
				out.WriteByte(',')
			}
			if err := nodeJSON(out, c); err != nil {
				return err
			}
		}
		out.WriteByte(']')
	case yaml.ScalarNode:
		value := n.Value
		switch tag := n.ShortTag(); tag {
		case "!!null":
			value = "null"
		case "!!int", "!!float":
			value = strings.ReplaceAll(value, "_", "")
		case "!!bool":
			value = strings.ToLower(value)
		default:
			writeText(out, value)
			return nil
		}
		if json.Valid([]byte(value)) {
			out.WriteString(value)
		} else { // 0x10 or .5: whoever reads it decides
			writeText(out, value)
		}
	default: // an alias could stand for gigabytes
		return errorAt(n.Line, "YAML aliases are not supported")
	}
	return nil
}

func writeText(out *bytes.Buffer, s string) {
	b, _ := json.Marshal(s) // a string never fails
	out.Write(b)
}

// Marshal encodes v as block-style YAML with the field names and order of its JSON encoding.
func Marshal(v any) ([]byte, error) {
	text, err := json.Marshal(v)
	if err != nil {
		return nil, err
	}
	n, err := newJSONReader(text).node()
	if err != nil {
		return nil, err
	}
	return MarshalConfig(n)
}

// MarshalConfig encodes v by its yaml tags.
func MarshalConfig(v any) ([]byte, error) {
	text, err := encode(v)
	if err != nil {
		return nil, err
	}
	return Escape(text)
}

func encode(v any) ([]byte, error) {
	var out bytes.Buffer
	e := yaml.NewEncoder(&out)
	e.SetIndent(2)
	err := errors.Join(e.Encode(v), e.Close())
	return out.Bytes(), err
}
