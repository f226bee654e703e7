package lostevents

import (
	"cmp"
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
		"  time say so. If one was sent then, void its number first: creto invoice void NUMBER --lost"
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
	if t.File != nil {
		t.writeUsage(line)
		t.writeInvoices(line)
	}
	if t.Events > 0 {
		t.writeChanges(line)
	}
}

func (t *Tenant) writeBranch(line func(format string, args ...any)) {
	line("\nFurther lost events of tenant %s, from a cluster after an earlier restore or a rollback", t.Tenant)
	line("  They reach to %s. Verified events: %d", t.Through.Format(time.RFC3339), t.Events)
	line("  Skip them if that cluster was a drill. If it has recorded the spend above, skip those commands instead.")
	t.writeProblems(line)
	t.writeUsage(line)
	line("  To record it again, run this after the command above. What both files have counts once.\n    creto usage restore %s", t.FileName)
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
	line("  Accounts with spend, among these events: %d", len(t.Spend))
	for _, s := range t.Spend {
		line("    account %s: %s %s, model calls: %d", Label(s.Name, s.Account), s.Amount, s.Currency, s.Calls)
		if s.Unsettled > 0 {
			line("      further calls of unknown cost: %d, which reserved %s %s", s.Unsettled, s.UnsettledMax, s.Currency)
		}
		if s.New {
			line("      The account is newer than the backup, so the command charges an ancestor.")
		}
		record := s.Record
		if s.InFile != "" {
			line("      Of that, %s %s is in %s.", s.InFile, s.Currency, t.FileName)
			record = s.RecordRest
		}
		if record != "" {
			line("      %s", record)
		}
	}
	if t.Unpriced > 0 {
		line("    settled reservations whose price is not in these sums: %d", t.Unpriced)
		line("      Budgets are charged for them when their usage is recorded again.")
	}
	if len(t.OpenCalls) > 0 {
		line("  Calls that were open at the backup, and are not in those sums: %d", len(t.OpenCalls))
	}
	for _, c := range t.OpenCalls {
		line("    call %d: %s\n      %s", c.Call, cmp.Or(c.Cost, "no cost"), c.Record)
	}
}

func (t *Tenant) writeUsage(line func(format string, args ...any)) {
	line("  Usage by customer and meter, without what was reversed: %d", len(t.Usage))
	for _, u := range t.Usage {
		payer := "no customer"
		if u.Customer != "" {
			payer = "customer " + Label(u.Name, u.Customer)
		}
		line("    %s: %s %s, events: %d", payer, u.Quantity, u.Meter, u.Events)
		if u.NotRecordable != "" {
			line("      NOT in the file, because %s.", u.NotRecordable)
		}
	}
}

func (t *Tenant) writeInvoices(line func(format string, args ...any)) {
	line("  Invoices and credit notes: %d", len(t.Invoices))
	for _, i := range t.Invoices {
		amount, customer := i.Amount+" "+i.Currency, Label(i.Name, i.Customer)
		switch {
		case i.Customer == "":
			line("    %s: only its number is known", i.Number)
		case i.Credits != "":
			line("    credit note %s of %s: %s on %s, for customer %s", i.Number, i.Issued.Format(time.DateOnly), amount, i.Credits, customer)
		default:
			line("    invoice %s of %s: %s, %s, for customer %s, from %s to %s",
				i.Number, i.Issued.Format(time.DateOnly), amount, i.State, customer, i.From.Format(time.RFC3339), i.To.Format(time.RFC3339))
		}
	}
	line("  To record the file's usage again and void those numbers, a tenant admin runs, in this directory:")
	line("    creto usage restore %s", t.FileName)
	if len(t.Invoices) > 0 {
		line("  Then issue those documents again, mark the paid ones, and tell the customers which they replace.")
	}
}
