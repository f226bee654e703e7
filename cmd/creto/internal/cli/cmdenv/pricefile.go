package cmdenv

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

// MaxPriceFile bounds price books, lists of usage, and price lists of others.
const MaxPriceFile = 4 << 20

// AsJSON makes JSON of YAML, and passes JSON on. Numbers keep the digits they are written with, which a decoder into floats would
// lose.
func AsJSON(b []byte) ([]byte, error) {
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
		return nil, errors.New("a second document follows")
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
				return fmt.Errorf("line %d: a key is no plain word", n.Content[i].Line)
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
		return fmt.Errorf("line %d: aliases are not read", n.Line)
	}
	return nil
}

func writeText(out *bytes.Buffer, s string) {
	b, _ := json.Marshal(s) // a string never fails
	out.Write(b)
}

// ReadBook reads a price book, YAML or JSON.
func (env *Env) ReadBook(path string) (*price.Book, error) {
	b, err := env.ReadText(path, MaxPriceFile)
	if err == nil {
		b, err = AsJSON(b)
	}
	if err != nil {
		return nil, LocalError(fmt.Errorf("read price book: %w", err))
	}
	book, err := price.ParseBook(b)
	if err != nil {
		return nil, LocalError(err)
	}
	return book, nil
}

// BookBody is what two people sign about a price book.
func BookBody(b *price.Book) (*kind.BookBody, error) {
	body := &kind.BookBody{SHA256: b.Hash(), ID: b.ID, Currency: b.Currency, Effective: b.Effective.UnixNano()}
	if !time.Unix(0, body.Effective).Equal(b.Effective) {
		return nil, LocalError(fmt.Errorf("effective %s is too far away", b.Effective.Format(time.RFC3339)))
	}
	if err := body.Check(); err != nil {
		return nil, LocalError(err)
	}
	return body, nil
}
