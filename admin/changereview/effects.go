package changereview

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/creto-systems/creto/admin/changepreview"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/oversight/control"
)

// These bound what comes before the button. A phone shows about 35 characters in a line.
const (
	maxWeakenings    = 3
	maxWeakeningText = 240 // characters of those together
	maxStopNames     = 60  // characters of the names in a line
)

const policyNotChecked = "The policy's effect on running agents was not checked. Its rules can stop them."

// WeakeningsBrief stands for weakenings that are too many or too long to precede the button.
type WeakeningsBrief struct {
	Count string   // such as "40 changes"
	First []string // sentences without their subject; long ones are cut short
	Marks []string // every mark, with the number of changes that have it
}

// Brief returns nil if the weakenings can be shown in full.
func (r *Review) Brief() *WeakeningsBrief {
	var length int
	var marks []string
	var leading, others []string // a change with a new mark leads, so that like ones cannot bury it
	counts := make(map[string]uint64)
	for _, c := range r.Weakenings {
		length += utf8.RuneCountInString(c.Text)
		known := len(marks)
		for _, mark := range c.Weakens {
			if counts[mark] == 0 {
				marks = append(marks, mark)
			}
			counts[mark]++
		}
		if len(marks) > known {
			leading = append(leading, c.Text)
		} else {
			others = append(others, c.Text)
		}
	}
	if len(r.Weakenings) <= maxWeakenings && length <= maxWeakeningText {
		return nil
	}
	brief := &WeakeningsBrief{Count: counted(len(r.Weakenings), "change")}
	first := append(leading, others...)[:min(len(r.Weakenings), maxWeakenings)]
	for _, text := range first {
		brief.First = append(brief.First, shortened(text, maxWeakeningText/len(first)))
	}
	for _, mark := range marks {
		brief.Marks = append(brief.Marks, mark+" ("+number(counts[mark])+")")
	}
	return brief
}

// shortened ends a phrase with a period, or with an ellipsis after some characters.
func shortened(text string, limit int) string {
	if letters := []rune(text); len(letters) > limit {
		return string(letters[:limit]) + "…"
	}
	return text + "."
}

func (r *Review) addChanges(author string, changes []control.Change) {
	var others []string
	for _, c := range changes {
		if len(c.Weakens) > 0 {
			r.Weakenings = append(r.Weakenings, c)
		} else {
			others = append(others, c.Text)
		}
	}
	if len(others) > 0 {
		text := either(len(r.Weakenings) > 0, "Other entries", "Entries") + " for the control record"
		r.Recorded = folded(text, len(others), func(i int) string { return author + " " + others[i] + "." })
	}
}

// addStops names n things that stop.
func (r *Review) addStops(noun string, n int, name func(i int) string) {
	if n == 0 {
		return
	}
	line := folded("", n, name)
	slices.Sort(line.Folded)
	if len(firstNames(line.Folded)) == n {
		line = Line{Text: "This stops the " + noun + either(n == 1, " ", "s ") + someOf(line.Folded, n) + "."}
	} else {
		line.Text = "This stops " + counted(n, noun) + namesAfterCount(line.Folded, n)
	}
	r.Stops = append(r.Stops, line)
}

// addBlocked counts the workloads and agents that a limit would block, and names each one's limit.
func (r *Review) addBlocked(d *describer, blocked []changepreview.Blocked) {
	if len(blocked) == 0 {
		return
	}
	var names []string
	line := folded("", len(blocked), func(i int) string {
		b := blocked[i]
		noun, name := "agent", d.name(b.Agent)
		if b.Workload != "" {
			noun, name = "workload", quoted(b.Workload)
		}
		names = append(names, name)
		return fmt.Sprintf("The %s %s: %s.", noun, name, d.emptyLimit(b.Limit))
	})
	var workloads int
	for _, b := range blocked {
		if b.Workload != "" {
			workloads++
		}
	}
	var counts []string
	if workloads > 0 {
		counts = append(counts, counted(workloads, "workload"))
	}
	if agents := len(blocked) - workloads; agents > 0 {
		counts = append(counts, counted(agents, "agent"))
	}
	line.Text = "A limit with nothing left will block " + strings.Join(counts, " and ") + namesAfterCount(names, len(blocked))
	r.Stops = append(r.Stops, line)
}

func (d *describer) emptyLimit(c *meter.Counter) string {
	text := "the limit of " + d.name(c.Account) + " will be " + d.quantity(c.Limit, c.Meter) + " " + periodText(c.Quota.Period, c.Quota.Last)
	return text + either(c.Limit == 0, "", ", which is already used")
}

// firstNames returns the names that fit in a line.
func firstNames(names []string) []string {
	var length int
	for i, name := range names {
		length += utf8.RuneCountInString(name)
		if i == maxNamed || length > maxStopNames {
			return names[:i]
		}
	}
	return names
}

// namesAfterCount ends a sentence that counts some things, with the first of their names.
func namesAfterCount(names []string, total int) string {
	first := firstNames(names)
	if len(first) == 0 {
		return "."
	}
	return ": " + someOf(first, total) + "."
}
