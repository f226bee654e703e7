package yamlfile

import (
	"bytes"
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// wholeDays matches a duration in days. Five digits cannot overflow.
var wholeDays = regexp.MustCompile(`^\d{1,5}d$`)

// textInHours returns the text with its durations in days rewritten, because the decoder knows no
// days. A value that is not at its node's position stays, and the decoder refuses it.
func (d *Document) textInHours() []byte {
	slices.SortFunc(d.days, func(a, b *yaml.Node) int { return cmp.Compare(d.offset(a), d.offset(b)) })
	var text []byte
	copied := 0
	for _, n := range d.days {
		rest := bytes.TrimLeft(d.text[d.offset(n):], `"'`)
		at := len(d.text) - len(rest)
		if at < copied || !bytes.HasPrefix(rest, []byte(n.Value)) { // an alias can list a value twice
			continue
		}
		count, _ := strconv.Atoi(strings.TrimSuffix(n.Value, "d")) // it matches wholeDays
		text = append(text, d.text[copied:at]...)
		text = append(text, strconv.Itoa(24*count)+"h"...)
		copied = at + len(n.Value)
	}
	return append(text, d.text[copied:]...)
}
