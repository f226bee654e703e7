package rules

import (
	"fmt"
	"slices"
	"strings"
)

const (
	diffContext = 3    // unchanged lines around a change
	maxEdits    = 1000 // added and removed lines that the search for a shortest diff tries
)

// diffLine is a line with its mark: ' ', '-' or '+'.
type diffLine struct {
	mark byte
	text string
}

// Diff returns a unified diff of two results of Text, or "" if they are equal. If more than 1,000
// lines differ, it replaces everything from the first difference to the last.
func Diff(before, after string) string {
	lines := align(splitLines(before), splitLines(after))
	shown := func(i int) bool {
		near := lines[max(0, i-diffContext):min(len(lines), i+diffContext+1)]
		return slices.ContainsFunc(near, func(l diffLine) bool { return l.mark != ' ' })
	}
	var out strings.Builder
	added, removed := 0, 0
	for i := 0; i < len(lines); i++ {
		var hunk strings.Builder
		aboveBefore, aboveAfter := i-added, i-removed
		for ; i < len(lines) && shown(i); i++ {
			fmt.Fprintf(&hunk, "%c%s\n", lines[i].mark, lines[i].text)
			switch lines[i].mark {
			case '+':
				added++
			case '-':
				removed++
			}
		}
		if hunk.Len() > 0 {
			fmt.Fprintf(&out, "@@ -%s +%s @@\n%s", hunkRange(aboveBefore, i-added), hunkRange(aboveAfter, i-removed), &hunk)
		}
	}
	if out.Len() == 0 {
		return ""
	}
	return "--- before\n+++ after\n" + out.String()
}

// hunkRange formats the lines after the first skipped ones, up to the line last.
func hunkRange(skipped, last int) string {
	return fmt.Sprintf("%d,%d", min(skipped+1, last), last-skipped)
}

func splitLines(text string) (lines []string) {
	for line := range strings.Lines(text) {
		lines = append(lines, strings.TrimSuffix(line, "\n"))
	}
	return lines
}

func marked(mark byte, texts []string) (lines []diffLine) {
	for _, text := range texts {
		lines = append(lines, diffLine{mark, text})
	}
	return lines
}

func align(a, b []string) []diffLine {
	head, tail := 0, 0
	for head < min(len(a), len(b)) && a[head] == b[head] {
		head++
	}
	for head+tail < min(len(a), len(b)) && a[len(a)-1-tail] == b[len(b)-1-tail] {
		tail++
	}
	middle := shortestEdit(a[head:len(a)-tail], b[head:len(b)-tail])
	return slices.Concat(marked(' ', a[:head]), middle, marked(' ', a[len(a)-tail:]))
}

// shortestEdit is Myers's algorithm. reach[d][i] is how many lines of a are used after d edits, of
// which i are removals.
func shortestEdit(a, b []string) []diffLine {
	var reach [][]int
	for d := 0; d <= maxEdits; d++ {
		reach = append(reach, make([]int, d+1))
		for i := range d + 1 {
			x, _ := lastEdit(reach, d, i)
			y := x + d - 2*i
			for x < len(a) && y < len(b) && a[x] == b[y] {
				x++
				y++
			}
			reach[d][i] = x
			if x == len(a) && y == len(b) {
				return traceBack(a, b, reach, i)
			}
		}
	}
	return append(marked('-', a), marked('+', b)...)
}

// lastEdit returns how many lines of a are used directly after edit d, and whether it is a removal.
func lastEdit(reach [][]int, d, i int) (x int, removal bool) {
	switch {
	case d == 0:
		return 0, false
	case i == 0 || i < d && reach[d-1][i-1] < reach[d-1][i]:
		return reach[d-1][i], false
	}
	return reach[d-1][i-1] + 1, true
}

func traceBack(a, b []string, reach [][]int, i int) []diffLine {
	var parts [][]diffLine
	for d := len(reach) - 1; d >= 0; d-- {
		x, removal := lastEdit(reach, d, i)
		parts = append(parts, marked(' ', a[x:reach[d][i]]))
		if removal {
			parts = append(parts, []diffLine{{'-', a[x-1]}})
			i--
		} else if d > 0 {
			parts = append(parts, []diffLine{{'+', b[x+d-2*i-1]}})
		}
	}
	slices.Reverse(parts)
	return slices.Concat(parts...)
}
