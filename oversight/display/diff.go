package display

import (
	"fmt"
	"slices"
	"strings"
)

const (
	diffContext = 3 // unchanged lines around a change
	// maxDiffCells bounds the table that aligns two texts. Beyond it, the lines between their common
	// start and end are shown as removed and added.
	maxDiffCells = 4 << 20
)

// Change is a difference between two texts.
type Change struct {
	Name           string
	Text           string // the hunks of a unified diff
	Added, Removed int
}

// diffLine is a line with its mark: ' ', '-' or '+'.
type diffLine struct {
	mark byte
	text string
}

// align returns the lines of both texts, keeping their longest common subsequence.
func align(a, b []string) (lines []diffLine) {
	add := func(mark byte, texts ...string) {
		for _, text := range texts {
			lines = append(lines, diffLine{mark, text})
		}
	}
	head, tail := 0, 0
	for head < min(len(a), len(b)) && a[head] == b[head] {
		head++
	}
	for head+tail < min(len(a), len(b)) && a[len(a)-1-tail] == b[len(b)-1-tail] {
		tail++
	}
	add(' ', a[:head]...)
	end := a[len(a)-tail:]
	a, b = a[head:len(a)-tail], b[head:len(b)-tail]
	i, j := 0, 0
	if width := len(b) + 1; len(a) < maxDiffCells/width {
		common := make([]uint16, (len(a)+1)*width) // of a[i:] and b[j:]; at most 2,048
		for i, line := range slices.Backward(a) {
			for j, other := range slices.Backward(b) {
				if at := i*width + j; line == other {
					common[at] = common[at+width+1] + 1
				} else {
					common[at] = max(common[at+width], common[at+1])
				}
			}
		}
		for i < len(a) && j < len(b) {
			switch at := i*width + j; {
			case a[i] == b[j]:
				add(' ', a[i])
				i, j = i+1, j+1
			case common[at+width] >= common[at+1]:
				add('-', a[i])
				i++
			default:
				add('+', b[j])
				j++
			}
		}
	}
	add('-', a[i:]...)
	add('+', b[j:]...)
	add(' ', end...)
	return lines
}

// Compare returns the differences between two texts, given as lines.
func Compare(before, after []string) (d Change) {
	lines := align(before, after)
	shown := func(i int) bool {
		near := lines[max(0, i-diffContext):min(len(lines), i+diffContext+1)]
		return slices.ContainsFunc(near, func(l diffLine) bool { return l.mark != ' ' })
	}
	var out strings.Builder
	for i := 0; i < len(lines); i++ {
		var hunk strings.Builder
		start, before, after := i, i-d.Added, i-d.Removed // lines of each text above the hunk
		for ; i < len(lines) && shown(i); i++ {
			fmt.Fprintf(&hunk, "%c%s\n", lines[i].mark, lines[i].text)
			switch lines[i].mark {
			case '+':
				d.Added++
			case '-':
				d.Removed++
			}
		}
		if i > start {
			fmt.Fprintf(&out, "@@ -%s +%s @@\n%s", hunkRange(before, i-d.Added), hunkRange(after, i-d.Removed), &hunk)
		}
	}
	d.Text = strings.TrimSuffix(out.String(), "\n")
	return d
}

// hunkRange formats the lines after the first skipped ones, up to and including the line last.
func hunkRange(skipped, last int) string {
	return fmt.Sprintf("%d,%d", min(skipped+1, last), last-skipped)
}
