package spec

import "fmt"

// These keep the report about a generated file readable.
const (
	maxWarnings     = 100
	maxProblemRunes = 1000 // of one problem, which can quote the file
)

func (f *File) limitWarnings() {
	if more := len(f.Warnings) - maxWarnings; more > 0 {
		f.Warnings = append(f.Warnings[:maxWarnings], fmt.Sprintf("%s: further warnings: %d", f.Path, more))
	}
}

// shorten cuts the middle out of a long problem, because its end has the cause or the fix.
func shorten(problem string) string {
	runes := []rune(problem)
	if len(runes) <= maxProblemRunes {
		return problem
	}
	return string(runes[:maxProblemRunes/2]) + " [...] " + string(runes[len(runes)-maxProblemRunes/2:])
}
