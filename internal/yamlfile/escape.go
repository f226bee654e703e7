package yamlfile

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"regexp"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

var (
	escapable    = regexp.MustCompile(`[$\p{Cf}\p{Mn}\x{3000}ａ-ｚ` + blanks + quotes + dashes + `]`)
	doubleQuoted = regexp.MustCompile(`(?s)"(?:[^"\\]|\\.)*"`)
)

// Escape rewrites YAML that Creto generated so that it loads again. It puts each string that would
// be refused in double quotes, with escape sequences. Without such a string, text is unchanged.
func Escape(text []byte) ([]byte, error) {
	root, err := parseYAML(text)
	if root == nil {
		return text, err
	}
	// The encoder does not let its caller choose escapes, so a marker takes the backslash's place.
	marker, changed := rand.Text(), false
	var walk func(*yaml.Node)
	walk = func(n *yaml.Node) {
		if _, found := refusedFlaw(n.Value, n.Style == 0, roleName); found != "" {
			n.Value = escapable.ReplaceAllStringFunc(n.Value, func(char string) string { return marker + escapeRune(char)[1:] })
			n.Style, changed = yaml.DoubleQuotedStyle, true
		}
		for _, child := range n.Content {
			walk(child)
		}
	}
	if walk(root); !changed {
		return text, nil
	}
	text, err = encode(root)
	return bytes.ReplaceAll(text, []byte(marker), []byte(`\`)), err
}

// escapeRune returns the escape sequence for the first character of text.
func escapeRune(text string) string {
	r, _ := utf8.DecodeRuneInString(text)
	if r > 0xffff {
		return fmt.Sprintf(`\U%08x`, r)
	}
	return fmt.Sprintf(`\u%04x`, r)
}

// source returns a string in double quotes as it is written, without the quotes.
func (d *Document) source(n *yaml.Node) string {
	if d.isJSON {
		return d.strings[n]
	}
	if quoted := doubleQuoted.Find(d.text[d.offset(n):]); quoted != nil {
		return string(quoted[1 : len(quoted)-1])
	}
	return n.Value
}
