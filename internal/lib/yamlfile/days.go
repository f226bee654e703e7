package yamlfile

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// wholeDays matches a duration in days. Five digits cannot overflow.
var wholeDays = regexp.MustCompile(`^\d{1,5}d$`)

// daysToHours rewrites the given durations in text, because the decoder knows no days. A value that
// is not at its node's position stays, and the decoder refuses it.
func daysToHours(text []byte, days []*yaml.Node) []byte {
	if len(days) == 0 {
		return text
	}
	lines := strings.SplitAfter(string(text), "\n")
	// From right to left, so that the other columns stay valid.
	slices.SortFunc(days, func(a, b *yaml.Node) int { return cmp.Compare(b.Column, a.Column) })
	for _, n := range days {
		if n.Line > len(lines) {
			continue
		}
		line := []rune(lines[n.Line-1])
		at := min(n.Column-1, len(line))
		if rest := string(line[at:]); strings.HasPrefix(strings.TrimLeft(rest, `"'`), n.Value) {
			count, _ := strconv.Atoi(strings.TrimSuffix(n.Value, "d")) // it matches wholeDays
			lines[n.Line-1] = string(line[:at]) + strings.Replace(rest, n.Value, strconv.Itoa(24*count)+"h", 1)
		}
	}
	return []byte(strings.Join(lines, ""))
}
