package invoiceapi

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/lost"
	"github.com/creto-systems/creto/billing/stripe"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

const january, february = "2026-01", "2026-02"

// bill issues a month's invoice on the day after its end, and checks its net amount.
func (d *disaster) bill(who nhi.ID, month, net string) *invoice.Invoice {
	d.t.Helper()
	d.Now = max(d.Now, must(time.Parse("2006-01", month))(d.t).AddDate(0, 1, 1).UnixNano())
	inv := d.issue(who, month)
	if inv.Net != net {
		d.t.Errorf("%s: got %s EUR, want %s", month, inv.Net, net)
	}
	return inv
}

func wantPhrases(t *testing.T, text string, phrases ...string) {
	t.Helper()
	for _, phrase := range phrases {
		if !strings.Contains(text, phrase) {
			t.Errorf("got\n%s\nwant %q in it", text, phrase)
		}
	}
}

func clock(ns int64) string { return time.Unix(0, ns).UTC().Format("2006-01-02 15:04:05 UTC") }

// loseFour backs up 16 EUR, and then loses as much. Two senders use the same IDs.
func (d *disaster) loseFour() (backup []byte, events []ledgertest.Signed) {
	d.send(d.event(d.shop, "kept", d.acme, 4))
	backup = d.Backup()
	events = []ledgertest.Signed{
		d.event(d.shop, "a", d.acme, 1), d.event(d.till, "a", d.acme, 1), d.external(d.shop, "b", "acme", 1), d.external(d.till, "b", "acme", 1),
	}
	d.send(events...)
	d.archive()
	return backup, events
}

func TestLostUsageIsBilledOnce(t *testing.T) {
	for _, order := range []string{"record", "record record", "replay record", "record replay", "half record replay", "queue replay drain", "queue queue drain replay"} {
		t.Run(order, func(t *testing.T) {
			d := newDisaster(t)
			backup, events := d.loseFour()
			file := d.restore(backup)
			wantPhrases(t, d.report.Text(), "customer "+d.acme.String()+": 4 units, events: 4", "creto usage restore "+lost.FileName(d.Tenant))
			for step := range strings.FieldsSeq(order) {
				map[string]func(){
					"record": func() { d.record(file) },
					"queue":  func() { d.sign(d.plan(file)) },
					"drain":  d.drain,
					"half":   func() { d.send(events[1:3]...) },
					"replay": func() {
						for _, r := range d.Submit(events...) {
							if r.State == ledger.Conflict || !r.Outcome.Accepted() {
								t.Errorf("got %s and %s for a replay, want it accepted", r.State, r.Outcome)
							}
						}
					},
				}[step]()
			}
			if again := d.plan(file); len(again.Steps) > 0 || again.Duplicates != 4 {
				t.Errorf("got %d more steps and %d duplicates, want 0 and 4", len(again.Steps), again.Duplicates)
			}
			inv := d.bill(d.acme, january, "32.00")
			if _, err := d.check(inv, d.evidence(inv)); err != nil {
				t.Errorf("the customer cannot verify the invoice: %v", err)
			}
		})
	}
}

func TestLostUsageKeepsItsSenderIDAndTime(t *testing.T) {
	d := newDisaster(t)
	owner, bot := d.Register("owner", registry.Human), d.Register("bot", registry.Agent)
	link := d.Delegate(nil, owner, bot, nil)
	backup := d.Backup()
	known, newer := d.event(bot, "a", d.acme, 1), d.event(bot, "b", d.acme, 1)
	known.Event.Link, newer.Event.Link = link.ID, d.Delegate(nil, owner, bot, nil).ID
	d.send(known, newer)
	d.archive()
	file := d.restore(backup)

	// Neither a quota nor a later revocation makes usage that has happened free.
	d.do(kind.Set, kind.QuotaBody{Account: d.acme, Meter: "units", Period: kind.Total, Mode: kind.Block})
	d.do(registry.KindRevoke, &registry.StatusBody{ID: bot.ID, Reason: "left"})
	d.record(file)
	for e, wantLink := range map[*nhi.Event]nhi.LinkID{known.Event: link.ID, newer.Event: {}} {
		r := d.Submit(ledgertest.Signed{Event: e, By: bot})[0]
		if r.State != ledger.Duplicate {
			t.Fatalf("got %s for a replay, want a duplicate", r.State)
		}
		got := must(nhi.DecodeEvent(d.Stored(r.Index).Payload))(t)
		if got.Agent != bot.ID || got.ID != e.ID || got.ClientTime != e.ClientTime || got.Link != wantLink {
			t.Errorf("got %+v, want the sender, ID and time of %+v", got, e)
		}
	}
	d.bill(d.acme, january, "8.00")
}

func TestLostReversalsStay(t *testing.T) {
	for _, replay := range []string{"never", "before", "while queued", "after"} {
		t.Run(replay, func(t *testing.T) {
			d := newDisaster(t)
			kept := d.send(d.event(d.shop, "kept", d.acme, 4))
			backup := d.Backup()
			wrong := []ledgertest.Signed{d.event(d.shop, "a", d.acme, 100), d.external(d.till, "b", "acme", 100)}
			d.reverse(d.send(wrong[0]), "a mistake")
			d.reverse(d.send(wrong[1]), "a mistake")
			d.reverse(kept, "a mistake")
			d.send(d.event(d.shop, "c", d.acme, 1))
			d.archive()
			file := d.restore(backup)
			wantPhrases(t, d.report.Text(), ": 1 units, events: 1", "Changes to repeat, among these events: 1", fmt.Sprint("creto usage reverse ", kept, " --reason 'a mistake'"))
			d.reverse(kept, "a mistake")
			switch replay {
			case "before":
				d.send(wrong...)
			case "while queued":
				p := d.plan(file)
				d.sign(p)
				d.send(wrong...)
				d.drain()
				if err := d.await(p); err == nil {
					t.Error("got success, want a request to run the command again")
				}
			}
			d.record(file)
			if replay == "after" {
				d.Submit(wrong...)
			}
			if steps := d.plan(file).Steps; len(steps) > 0 {
				t.Errorf("got %d more steps, want none", len(steps))
			}
			d.bill(d.acme, january, "4.00")
		})
	}
}

func TestSecondRestore(t *testing.T) {
	for _, from := range []string{"the same backup", "before the recording", "during the recording", "after the recording"} {
		t.Run(from, func(t *testing.T) {
			d := newDisaster(t)
			first, events := d.loseFour()
			wrong := d.event(d.shop, "wrong", d.acme, 100)
			d.reverse(d.send(wrong), "a mistake")
			d.archive()
			file := d.restore(first)
			backups := map[string][]byte{"the same backup": first, "before the recording": d.Backup()}
			d.sign(d.plan(file))
			backups["during the recording"] = d.Backup()
			d.drain()
			backups["after the recording"] = d.Backup()
			d.send(d.event(d.shop, "later", d.acme, 0))
			d.archive()

			d.record(d.restore(backups[from]))
			d.Submit(append(events, wrong)...)
			if again := d.record(file); again.Recorded > 0 {
				t.Errorf("the first file recorded %d events again, want none", again.Recorded)
			}
			d.bill(d.acme, january, "32.00")
		})
	}
}

func TestRestoreAtTheMonthsEnd(t *testing.T) {
	d := newDisaster(t)
	d.Now = day(time.February, 1) - int64(time.Minute)
	backup, events := d.loseFour()
	file := d.restore(backup)
	d.record(file)
	d.Submit(events...)
	if note := d.bill(d.acme, january, "32.00").Details.Note; !strings.Contains(note, "is unknown") || strings.Contains(note, "can differ") {
		t.Errorf("got the note %q, want only the unknown time", note)
	}
	d.Now = day(time.March, 2)
	d.send(d.event(d.shop, "march", d.acme, 1))
	if note := d.bill(d.acme, "2026-03", "4.00").Details.Note; note != "" {
		t.Errorf("got the note %q a month later, want none", note)
	}
}

func TestUsageThatIsRecordedTooLateForItsMonth(t *testing.T) {
	d := newDisaster(t)
	backup, _ := d.loseFour()
	file := d.restore(backup)
	part := *file
	part.Usage = file.Usage[:1]
	d.record(&part)
	d.Now = day(time.February, 27)
	d.Tick()
	d.record(file)
	wantPhrases(t, d.bill(d.acme, january, "20.00").Details.Note, "A later invoice bills")
	wantPhrases(t, d.bill(d.acme, february, "12.00").Details.Note, "This invoice bills")
}

func TestInvoicesStateTheUnknownTime(t *testing.T) {
	d := newDisaster(t)
	backup, _ := d.loseFour()
	d.send(d.event(d.shop, "not archived", d.acme, 1))
	file := d.restore(backup)
	var restore ledger.Restore
	d.WithView(d.Tenant, func(v ledger.View) { restore, _ = ledger.LastRestore(v) })
	if restore.Cutoff != file.Coverage.From {
		t.Fatalf("got a file from %d, want the restore's cutoff %d", file.Coverage.From, restore.Cutoff)
	}
	wantPhrases(t, d.report.Text(), "from "+time.Unix(0, file.Coverage.Through).UTC().Format(time.RFC3339)+" until the restore are UNKNOWN")

	r := must(d.service.PreviewInvoice(t.Context(), d.request(d.acme, january)))(t)
	wantPhrases(t, fmt.Sprint(r.GetWarnings()), "creto usage restore")
	wantPhrases(t, d.parse(r, nil).Details.Note, fmt.Sprintf("from %s to %s is unknown", clock(restore.Cutoff), clock(restore.Resumed)))
	d.record(file)
	wantPhrases(t, d.bill(d.acme, january, "32.00").Details.Note, fmt.Sprintf("from %s to %s is unknown", clock(file.Coverage.Through), clock(restore.Resumed)))
}

func TestStateThatIsNewerThanTheArchive(t *testing.T) {
	d := newDisaster(t)
	d.loseFour()
	d.send(d.event(d.shop, "newer", d.acme, 1))
	if file := d.restore(d.Backup()); file != nil {
		t.Errorf("got %+v, want no file", file)
	}
	wantPhrases(t, d.report.Text(), "from "+d.report.Cutoff.Format(time.RFC3339)+" until the restore are UNKNOWN")
	wantPhrases(t, d.bill(d.acme, january, "36.00").Details.Note, "from "+clock(d.report.Cutoff.UnixNano()))
}

func TestUsageThatCouldBeBilledWronglyIsLeftOut(t *testing.T) {
	d := newDisaster(t)
	globex, project := d.addCustomer("globex"), ledgertest.ID("project")
	d.do(kind.Account, kind.AccountBody{ID: project, Parent: d.acme, Type: "project"})
	backup := d.Backup()

	d.send(d.event(d.shop, "before the move", project, 1))
	d.do(kind.MoveAccount, kind.MoveAccountBody{Account: project, Parent: globex})
	d.send(d.event(d.shop, "after the move", project, 2))
	d.send(d.event(d.Register("newer", registry.Service), "a", d.acme, 3))
	d.send(d.event(d.shop, "new account", d.addCustomer("initech"), 5), d.external(d.shop, "new customer", "initech", 6))
	d.do(kind.MeterDefine, kind.MeterBody{Name: "units", Version: 1, Unit: "unit", Scale: 1, Aggregation: kind.Sum})
	d.send(d.event(d.shop, "tenths", d.acme, 70))
	d.archive()
	file := d.restore(backup)
	wantPhrases(t, d.report.Text(), "because another customer paid", "because its sender is newer", "because its account is newer", "because its meter had another scale")
	if len(file.Usage) != 2 || file.Coverage.Complete {
		t.Fatalf("got %d events and completeness %t, want 2 and false", len(file.Usage), file.Coverage.Complete)
	}

	d.do(kind.MoveAccount, kind.MoveAccountBody{Account: project, Parent: globex})
	wantPhrases(t, fmt.Sprint(d.record(file).Problems()), "skipped 1 events that another customer would pay for")
	d.do(kind.MoveAccount, kind.MoveAccountBody{Account: project, Parent: d.acme})
	d.record(file)
	initech := d.addCustomer("initech")
	wantPhrases(t, d.bill(d.acme, january, "4.00").Details.Note, "from "+clock(file.Coverage.From))
	d.bill(initech, january, "24.00")
}

func TestLostUsageOfATrialStaysFree(t *testing.T) {
	d := newDisaster(t)
	d.do(kind.PlanSet, kind.PlanBody{Name: "free", Version: 1, Currency: "EUR", Months: 1})
	d.do(kind.SubscriptionSet, kind.SubscriptionBody{ID: ledgertest.ID("s"), Customer: d.acme, Plan: "free", TrialEnd: d.Now + int64(time.Minute), Change: kind.ChangeNow})
	backup := d.Backup()
	d.send(d.event(d.shop, "in the trial", d.acme, 100))
	d.Advance(time.Minute)
	d.send(d.event(d.shop, "after it", d.acme, 1))
	d.archive()
	d.record(d.restore(backup))
	d.bill(d.acme, january, "4.00")
}

func TestErasedDataDoesNotReturn(t *testing.T) {
	d := newDisaster(t)
	backup := d.Backup()
	e, personal := d.external(d.shop, "a", "acme", 1), nhi.Addendum{Data: []byte("ada@example.com")}
	e.Event.Addenda = []nhi.Digest{nhi.AddendumDigest(personal)}
	index := d.Accepted(d.submitWith(e, personal)).Index
	d.do(registry.KindErase, &registry.EraseBody{Index: index})
	d.archive()
	d.record(d.restore(backup))
	replay := d.submitWith(e, personal)
	if addenda := d.Stored(replay.Index).Leaf.Addenda; replay.State != ledger.Duplicate || len(addenda) > 0 {
		t.Errorf("got %s with %d addenda, want a duplicate of an event without any", replay.State, len(addenda))
	}
	d.bill(d.acme, january, "4.00")
}

// A restore sets the kill switch. A refusal would use up the ID of each early replay with properties.
func TestKillSwitchDiscardsOnlyTheAddendaOfUsage(t *testing.T) {
	for active, want := range map[uint32]verify.OutcomeCode{level.V7: verify.OutcomeDenied, level.V8: verify.OutcomeAccepted} {
		m := meter.New()
		d := newDisasterIn(t, newWorldWith(t, m, ledgertest.Options{Level: active, Kinds: billingKinds(m), Config: func(c *ledger.Config) {
			c.Stopped = func(ledger.View, []nhi.ID) *ledger.Decision { return &ledger.Decision{Outcome: verify.OutcomeDenied} }
		}}))
		d.send(d.external(d.shop, "plain", "acme", 1))
		e, properties := d.external(d.shop, "with properties", "acme", 1), nhi.Addendum{Data: []byte("{}")}
		e.Event.Addenda = []nhi.Digest{nhi.AddendumDigest(properties)}
		index := d.Want(want, d.submitWith(e, properties)).Index
		snap := d.Read()
		if stored := must(snap.Addenda(d.Slot, index))(t); len(stored) > 0 {
			t.Errorf("level %d: got %d addenda, want none", active, len(stored))
		}
		snap.Close()
	}
}

func (d *disaster) credit(number string) string {
	r := d.do(kind.InvoiceCredit, kind.CreditNoteBody{Invoice: number, Amount: 150, Reason: "goodwill"})
	return must(kind.DecodeNumbered(r.Detail))(d.t).Number
}

// states returns the invoices' numbers and states, up to the first gap.
func (d *disaster) states() (list []string) {
	d.WithView(d.Tenant, func(v ledger.View) {
		for {
			number := fmt.Sprintf("INV-%06d", len(list)+1)
			row, _, ok := billing.LookupInvoice(v, number)
			if !ok {
				return
			}
			list = append(list, number+" "+row.State.String())
		}
	})
	return list
}

func TestLostNumbersAreNotUsedAgain(t *testing.T) {
	d := newDisaster(t)
	globex := d.addCustomer("globex")
	d.send(d.event(d.shop, "a", d.acme, 2), d.event(d.shop, "b", globex, 1))
	kept := d.bill(globex, january, "4.00").Details.Number
	backup := d.Backup()
	gone := d.bill(d.acme, january, "8.00").Details.Number
	d.credit(gone)
	d.credit(kept)
	d.do(kind.InvoicePay, kind.MoveBody{Number: gone})
	d.do(kind.InvoicePay, kind.MoveBody{Number: kept})
	d.archive()
	file := d.restore(backup)
	wantPhrases(t, d.report.Text(), "invoice INV-000002 of 2026-02-02: 9.52 EUR, paid, for customer "+d.acme.String(),
		"credit note CN-000001 of 2026-02-02: 1.50 EUR on INV-000002", "credit note CN-000002 of 2026-02-02: 1.50 EUR on INV-000001",
		"Changes to repeat, among these events: 1", "creto invoice pay INV-000001")

	if diff := cmp.Diff([]string{"INV-000002", "CN-000001", "CN-000002"}, d.record(file).Voided); diff != "" {
		t.Errorf("voided (-want +got):\n%s", diff)
	}
	d.record(file)
	// The customer has INV-000004, which the archive lacks.
	d.do(lost.KindNumber, &billing.Lost{Number: "INV-000004"})
	inv := d.bill(d.acme, january, "8.00")
	if _, err := d.check(inv, d.evidence(inv)); err != nil {
		t.Errorf("the customer cannot verify the invoice: %v", err)
	}
	if diff := cmp.Diff([]string{"INV-000001 issued", "INV-000002 void", "INV-000003 void", "INV-000004 void", "INV-000005 issued"}, d.states()); diff != "" {
		t.Errorf("invoices (-want +got):\n%s", diff)
	}
	if got := d.credit(kept); got != "CN-000003" {
		t.Errorf("got the credit note %s, want CN-000003", got)
	}

	// A second restore of the same backup finds the numbers of the cluster that it abandons.
	d.archive()
	d.record(d.restore(backup))
	if got := d.bill(d.acme, january, "8.00").Details.Number; got != "INV-000006" {
		t.Errorf("got %s after a second restore, want INV-000006", got)
	}
}

func TestReusedNumberIsReported(t *testing.T) {
	d := newDisaster(t)
	d.send(d.event(d.shop, "a", d.acme, 1))
	backup := d.Backup()
	d.bill(d.acme, january, "4.00")
	d.archive()
	file := d.restore(backup)
	d.bill(d.acme, january, "4.00")
	wantPhrases(t, fmt.Sprint(d.record(file).Problems()), "given again before they were voided", "INV-000001")
}

func TestOnlyAnAdminRecordsWhatARestoreHasLost(t *testing.T) {
	d := newDisaster(t)
	number := &billing.Lost{Number: "INV-000001"}
	d.Want(verify.OutcomeConflict, d.Submit(d.Event(d.Authority, lost.KindNumber, number))...)
	backup, _ := d.loseFour()
	file := d.restore(backup)
	d.Want(verify.OutcomeUnauthorized, d.Submit(d.Event(d.clerk, lost.KindNumber, number))...)
	d.Want(verify.OutcomeLimit, d.Submit(d.Event(d.Authority, lost.KindNumber, &billing.Lost{Number: "INV-100000"}))...)
	usage := lost.UsageBody{Events: []lost.Usage{file.Usage[0].Usage}}
	d.Want(verify.OutcomeUnauthorized, d.Submit(d.Event(d.shop, lost.KindUsage, usage))...)
	d.do(lost.KindUsage, usage)
	usage.Events[0].Committed = d.Now + int64(time.Hour)
	d.Want(verify.OutcomeConflict, d.Submit(d.Event(d.Authority, lost.KindUsage, usage))...)

	var queued *nhi.Event
	d.WithView(d.Tenant, func(v ledger.View) { queued = must(nhi.DecodeEvent(ledger.QueuedLostUsage(v, 1)[0]))(t) })
	changed := *queued
	changed.Account = d.Tenant
	for name, e := range map[string]ledgertest.Signed{"its sender": {Event: queued, By: d.shop}, "a node, changed": {Event: &changed, By: d.Node}} {
		if r := d.Submit(e)[0]; r.State != ledger.Invalid {
			t.Errorf("signed by %s: got %s, want invalid", name, r.State)
		}
	}

	old := newWorldAt(t, level.V7)
	if r := old.Submit(old.Event(old.Authority, lost.KindNumber, number))[0]; r.State != ledger.Invalid {
		t.Errorf("at level 7: got %s, want invalid", r.State)
	}
}

func TestLostUsageIsNotSentToStripeAgain(t *testing.T) {
	d := newDisaster(t)
	d.do(kind.StripeSet, kind.StripeSetBody{Meters: []kind.StripeMeter{{Meter: "units", Event: "units"}}})
	d.do(kind.StripeCustomer, kind.StripeCustomerBody{Customer: d.acme, Stripe: "cus_1"})
	backup, _ := d.loseFour()
	d.record(d.restore(backup))
	d.send(d.event(d.shop, "new", d.acme, 10))

	snap := d.Read()
	defer snap.Close()
	tally := stripe.NewTally(must(snap.Tenant(d.Tenant))(t), 0)
	if _, _, err := tally.Read(snap, 1000); err != nil {
		t.Fatal(err)
	}
	var sent int64
	for _, line := range tally.Batch().Lines {
		sent += line.Value
	}
	if sent != 14 {
		t.Errorf("got %d units, want the 4 in the backup and the 10 new ones", sent)
	}
}
