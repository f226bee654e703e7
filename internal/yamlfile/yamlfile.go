package yamlfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"go.yaml.in/yaml/v3"
)

// MaxSize is the size limit, in bytes, of a price book, usage list or manifest file.
const MaxSize = 4 << 20

// Read returns the contents of a file of at most MaxSize bytes.
func Read(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, MaxSize+1))
	if len(b) > MaxSize {
		return nil, fmt.Errorf("%s is larger than %d bytes", name, MaxSize)
	}
	return b, err
}

// ToJSON converts one YAML document to JSON. JSON input is returned unchanged.
func ToJSON(b []byte) ([]byte, error) {
	if t := bytes.TrimSpace(b); len(t) > 0 && (t[0] == '{' || t[0] == '[') {
		return b, nil
	}
	var doc yaml.Node
	d := yaml.NewDecoder(bytes.NewReader(b))
	if err := d.Decode(&doc); err != nil {
		if errors.Is(err, io.EOF) {
			err = errors.New("the file is empty")
		}
		return nil, err
	}
	if err := d.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		return nil, errors.New("the file has more than one YAML document")
	}
	var out bytes.Buffer
	if err := nodeJSON(&out, &doc); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

func nodeJSON(out *bytes.Buffer, n *yaml.Node) error {
	switch n.Kind {
	case yaml.DocumentNode:
		return nodeJSON(out, n.Content[0])
	case yaml.MappingNode:
		out.WriteByte('{')
		for i := 0; i < len(n.Content); i += 2 {
			if i > 0 {
				out.WriteByte(',')
			}
			if n.Content[i].Kind != yaml.ScalarNode {
				return fmt.Errorf("line %d: a key must be a scalar", n.Content[i].Line)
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
		return fmt.Errorf("line %d: YAML aliases are not supported", n.Line)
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
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	n, err := readNode(d)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	e := yaml.NewEncoder(&out)
	e.SetIndent(2)
	err = errors.Join(e.Encode(n), e.Close())
	return out.Bytes(), err
}

// readNode converts the next JSON value to a YAML node.
func readNode(d *json.Decoder) (*yaml.Node, error) {
	token, err := d.Token()
	if err != nil {
		return nil, err
	}
	n := &yaml.Node{Kind: yaml.ScalarNode}
	switch t := token.(type) {
	case nil:
		n.Value = "null"
	case string:
		n.Tag, n.Value = "!!str", t
	case json.Delim:
		n.Kind = yaml.SequenceNode
		if t == '{' {
			n.Kind = yaml.MappingNode
		}
		for d.More() {
			child, err := readNode(d)
			if err != nil {
				return nil, err
			}
			n.Content = append(n.Content, child)
		}
		_, err = d.Token()
	default:
		n.Value = fmt.Sprint(t)
	}
	return n, err
}
