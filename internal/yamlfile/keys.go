package yamlfile

import (
	"cmp"

	"go.yaml.in/yaml/v3"
)

// The YAML decoder compares every pair of keys in a mapping, and keeps a message for each equal pair.
// These limits keep its time and memory proportional to the file's size.
const (
	maxKeys         = 5000 // of one mapping, for CheckKeyCounts
	maxRepeatedKeys = 100  // of the document; the checker has better errors for a few
)

// keyLimiter refuses a document that would be too costly to decode.
type keyLimiter struct {
	limitsCount bool
	repeated    int
	firstRepeat error
}

func (l *keyLimiter) check(n *yaml.Node) error {
	if n.Kind == yaml.MappingNode {
		if err := l.checkMapping(n); err != nil {
			return err
		}
	}
	for _, child := range n.Content {
		if err := l.check(child); err != nil {
			return err
		}
	}
	return nil
}

func (l *keyLimiter) checkMapping(n *yaml.Node) error {
	if count := len(n.Content) / 2; l.limitsCount && count > maxKeys {
		return errorAt(n.Line, "the mapping has %d keys; write at most %d", count, maxKeys)
	}
	lines := map[string]int{}
	for i := 0; i < len(n.Content); i += 2 {
		key := n.Content[i]
		first, repeated := lines[key.Value]
		if !repeated {
			lines[key.Value] = key.Line
			continue
		}
		l.firstRepeat = cmp.Or(l.firstRepeat, errorAt(key.Line, "duplicate key, first used in line %d", first))
		l.repeated++
		if l.repeated > maxRepeatedKeys {
			return l.firstRepeat
		}
	}
	return nil
}

// parseForDecoder is parseYAML for a document that the YAML decoder will read.
func parseForDecoder(text []byte) (*yaml.Node, error) {
	root, err := parseYAML(text)
	if root == nil {
		return nil, err
	}
	return root, new(keyLimiter).check(root)
}

// CheckKeyCounts refuses a mapping that would take seconds to decode. It is for a format in which no
// valid file has one. It leaves syntax errors to the decoder.
func CheckKeyCounts(text []byte) error {
	root, _ := parseYAML(text)
	if root == nil {
		return nil
	}
	return (&keyLimiter{limitsCount: true}).check(root)
}

// Peek stores the keys that v has, by its yaml tags, and ignores the others. It does not check values.
func Peek(text []byte, v any) error {
	root, err := parseForDecoder(text)
	if err != nil || root == nil {
		return err
	}
	return root.Decode(v)
}
