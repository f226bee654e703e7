package lostevents

import (
	"fmt"
	"strings"
	"time"

	"github.com/creto-systems/creto/oversight/display"
)

const advice = `Events after the backup, from the archive. It lacks the system log, so changes of cluster admins and
  nodes are unknown. Repeat the changes in order, as a tenant admin: with a login, or with a key in
  CRETO_AS. Skip any change that this restore is meant to undo.
  Record usage and spend first, before you issue an invoice, lower a budget or close an account.
  Spend is charged to the current period, so skip what belongs to a period that has ended.`

// Text returns the report for the operator.
func (r *Report) Text() string {
	if r.Problem != "" {
		return "WARNING: the events after the backup are UNKNOWN: " + display.Line(r.Problem) + ".\n" +
			"  Find lost revocations and spend in other records.\n" + unknownBilling(r.Cutoff) + "\n"
	}
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("%s", advice)
	for i := range r.Tenants {
		t := &r.Tenants[i]
		t.write(line, r.Cutoff)
		for j := range t.Branches {
			t.Branches[j].writeBranch(line)
		}
	}
	return b.String()
}

// unknownBilling says what the time from the last known event to the restore means for invoices.
func unknownBilling(from time.Time) string {
	return "  Usage and invoices from " + from.Format(time.RFC3339) + " until the restore are UNKNOWN, and invoices for that\n" +
		"  time say so."
}

func (t *Tenant) write(line func(format string, args ...any), cutoff time.Time) {
	line("\nLost events of tenant %s", t.Tenant)
	if t.Events == 0 {
		line("  No event after the backup could be read from the archive. What happened then is UNKNOWN.")
		line("%s", unknownBilling(cutoff))
	} else {
		line("  The archive reaches to %s. Later events are UNKNOWN. Verified events: %d",
			t.Through.Format(time.RFC3339), t.Events)
		line("%s", unknownBilling(t.Through))
	}
	t.writeProblems(line)
	if t.Events > 0 {
		t.writeChanges(line)
	}
}

func (t *Tenant) writeBranch(line func(format string, args ...any)) {
	line("\nFurther lost events of tenant %s, from a cluster after an earlier restore or a rollback", t.Tenant)
	line("  They reach to %s. Verified events: %d", t.Through.Format(time.RFC3339), t.Events)
	line("  Skip them if that cluster was a drill. If it has recorded the spend above, skip those commands instead.")
	t.writeProblems(line)
	t.writeChanges(line)
}

func (t *Tenant) writeProblems(line func(format string, args ...any)) {
	for _, problem := range t.Problems {
		line("  WARNING: incomplete: %s", display.Line(problem))
	}
}

func (t *Tenant) writeChanges(line func(format string, args ...any)) {
	line("  Changes to repeat, among these events: %d", len(t.Changes))
	for _, c := range t.Changes {
		line("    %s %s\n      %s", c.Time.Format(time.RFC3339), c.Text, c.Repeat)
	}
}
