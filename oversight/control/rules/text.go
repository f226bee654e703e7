package rules

import (
	"cmp"
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// Text returns the policy for a reader: the rules as they were published, and the chains and running
// totals in words. Only headings start a line, so no comment can pass for one. name resolves
// people's IDs.
func (p *Policy) Text(name func(nhi.ID) string) string {
	var chains, totals []string
	for i := range p.chains {
		chains = append(chains, chainLines(&p.chains[i], name)...)
	}
	if p.isOwnerChain(kind.OwnerChain) && p.uses(kind.OwnerChain) {
		chains = append(chains, "The built-in chain owner asks the agent's owner, and no second person.")
	}
	for i := range p.totals {
		totals = append(totals, fmt.Sprintf("The total %s is %s.", p.totals[i].Name, totalText(&p.totals[i])))
	}
	return strings.Join([]string{
		section("Hard rules (permit or refuse)", sourceLines(p.hard)),
		section("Soft rules (require approval)", sourceLines(p.soft)),
		section("Approval chains", chains),
		section("Running totals", totals),
	}, "\n")
}

func section(heading string, lines []string) string {
	if len(lines) == 0 {
		lines = []string{"None."}
	}
	var b strings.Builder
	b.WriteString(heading + "\n\n")
	for _, line := range lines {
		b.WriteString(strings.TrimRight("  "+visible(line), " \t") + "\n")
	}
	return b.String()
}

func sourceLines(source string) []string {
	source = strings.Trim(strings.ReplaceAll(source, "\r\n", "\n"), "\n")
	if strings.TrimSpace(source) == "" {
		return nil
	}
	return strings.Split(source, "\n")
}

// visible escapes the characters that could break a line or hide a part of it.
func visible(text string) string {
	var b strings.Builder
	for _, r := range text {
		if r != '\t' && unicode.In(r, unicode.Cc, unicode.Cf, unicode.Zl, unicode.Zp) {
			fmt.Fprintf(&b, `\u{%x}`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

func chainLines(c *kind.Chain, name func(nhi.ID) string) []string {
	lines := []string{"The chain " + c.Name + ":"}
	add := func(format string, args ...any) { lines = append(lines, "  "+fmt.Sprintf(format, args...)) }
	for i, s := range c.Steps {
		asks := "asks"
		if i > 0 {
			asks = "also asks"
		}
		add("Step %d %s %s.", i+1, asks, approvers(name, s.Eligible, s.Groups))
		add("  It needs %s within %s, and ends with %s.", count(s.Approve, "approval"), duration(s.Timeout), count(s.Deny, "denial"))
		if s.Remind > 0 {
			add("  It sends a reminder every %s.", duration(s.Remind))
		}
	}
	add("The minimum assurance of a vote is %s.", c.Minimum())
	if c.Hold > 0 {
		add("An approved call is held for %s.", duration(c.Hold))
	}
	if c.MaxStanding > 0 {
		add("A standing grant of up to %s counts as an approval.", duration(c.MaxStanding))
	}
	if len(c.BreakGlass) > 0 {
		add("In an emergency, %s can approve alone (break-glass).", approvers(name, c.BreakGlass, nil))
	}
	add("Notifications use %s.", channels(c))
	return lines
}

func channels(c *kind.Chain) string {
	return cmp.Or(strings.Join(c.Channels, ", then "), "all channels")
}

// approvers lists people and groups. A person without a name appears as an ID.
func approvers(name func(nhi.ID) string, people []nhi.ID, groups []string) string {
	var all []string
	for _, id := range people {
		all = append(all, cmp.Or(name(id), id.String()))
	}
	for _, group := range groups {
		if group == kind.TeamGroup {
			all = append(all, "the approvers of the requester's team")
		} else {
			all = append(all, "the group "+group)
		}
	}
	return visible(list(all))
}

func totalText(t *kind.Total) string {
	text := "the number of calls of "
	if t.Amount != "" {
		text = fmt.Sprintf("the sum of %s, with %s, over the calls of ", t.Amount, count(t.Decimals, "decimal"))
	}
	text += list(t.Operations) + ", for each " + list(append([]string{string(t.Scope)}, t.GroupBy...))
	if t.Window > 0 {
		return visible(text + ", in the last " + duration(t.Window))
	}
	return visible(text + ", in the calendar " + string(t.Period))
}

// list returns a text such as "a, b and c".
func list(items []string) string {
	if len(items) < 2 {
		return strings.Join(items, "")
	}
	last := len(items) - 1
	return strings.Join(items[:last], ", ") + " and " + items[last]
}

func count[N uint32 | int64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// duration returns nanoseconds exactly, in the largest unit that divides them.
func duration(ns int64) string {
	if ns == 0 {
		return "none"
	}
	for _, unit := range []struct {
		name   string
		length time.Duration
	}{{"day", 24 * time.Hour}, {"hour", time.Hour}, {"minute", time.Minute}, {"second", time.Second}, {"millisecond", time.Millisecond}} {
		if ns%int64(unit.length) == 0 {
			return count(ns/int64(unit.length), unit.name)
		}
	}
	return count(ns, "nanosecond")
}
