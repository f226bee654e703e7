package lostevents

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/oversight/display"
)

const advice = `Events after the backup, from the archive. It lacks the system log, so changes of cluster admins and
  nodes are unknown. Repeat the changes in order, with CRETO_AS naming the key of the authority
  or of a tenant admin.
  Record spend before you lower a budget or close an account. It is charged to the current period,
  so skip what belongs to a period that has ended.`

// Text returns the report for the operator.
func (r *Report) Text() string {
	if r.Problem != "" {
		return "WARNING: the events after the backup are UNKNOWN: " + display.Line(r.Problem) + ".\n" +
			"  Find lost revocations and spend in other records.\n"
	}
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("%s", advice)
	for i := range r.Tenants {
		r.Tenants[i].write(line)
	}
	return b.String()
}

func (t *Tenant) write(line func(format string, args ...any)) {
	line("\nLost events of tenant %s", t.Tenant)
	if t.Events == 0 {
		line("  No event after the backup could be read from the archive. What happened then is UNKNOWN.")
	} else {
		line("  The archive reaches to %s. Later events are UNKNOWN. Verified events: %d",
			t.Through.Format(time.RFC3339), t.Events)
	}
	for _, problem := range t.Problems {
		line("  WARNING: incomplete: %s", display.Line(problem))
	}
	if t.Events == 0 {
		return
	}
	line("  Changes to repeat, among these events: %d", len(t.Changes))
	for _, c := range t.Changes {
		line("    %s %s\n      %s", c.Time.Format(time.RFC3339), c.Text, c.Repeat)
	}
	line("  Accounts with spend, among these events: %d", len(t.Spend))
	for _, s := range t.Spend {
		line("    account %s: %s %s, model calls: %d", Label(s.Name, s.Account), s.Amount, s.Currency, s.Calls)
		if s.Unsettled > 0 {
			line("      further calls of unknown cost: %d, which reserved %s %s", s.Unsettled, s.UnsettledMax, s.Currency)
		}
		if s.New {
			line("      The account is newer than the backup, so the command charges an ancestor.")
		}
		if s.Record != "" {
			line("      %s", s.Record)
		}
	}
	if len(t.OpenCalls) > 0 {
		line("  Calls that were open at the backup, and are not in those sums: %d", len(t.OpenCalls))
	}
	for _, c := range t.OpenCalls {
		line("    call %d: %s\n      %s", c.Call, cmp.Or(c.Cost, "no cost"), c.Record)
	}
}
