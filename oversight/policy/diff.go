package policy

import (
	"strings"

	"github.com/creto-systems/creto/oversight/display"
)

// FileDiff is the change to one file of a policy.
type FileDiff struct {
	Name           string // such as HardFile
	Text           string // the hunks of a unified diff
	Added, Removed int
}

// Diff returns the files that differ between two policies.
func Diff(before, after *Source) (diffs []FileDiff) {
	for _, f := range []struct{ name, before, after string }{
		{HardFile, before.Hard, after.Hard}, {SoftFile, before.Soft, after.Soft},
		{ChainsFile, before.Chains, after.Chains}, {TotalsFile, before.Totals, after.Totals},
	} {
		if d := display.Compare(splitLines(f.before), splitLines(f.after)); d.Text != "" {
			diffs = append(diffs, FileDiff{f.name, d.Text, d.Added, d.Removed})
		}
	}
	return diffs
}

// splitLines ignores the style of line endings, and whether the last line has one.
func splitLines(text string) (lines []string) {
	for line := range strings.Lines(strings.ReplaceAll(text, "\r\n", "\n")) {
		lines = append(lines, strings.TrimSuffix(line, "\n"))
	}
	return lines
}
