package invoiceapi

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/test/lane"
)

// With accounts that move between customers, external IDs, reversals, plan changes and wallets, an
// invoice from the index equals the one from the whole log, and both kinds of file verify it.
func TestIndexedDraftsEqualExportedOnes(t *testing.T) {
	lane.Volume(t)
	for seed := range uint64(6) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			w, r := newWorld(t), rand.New(rand.NewPCG(seed, 0))
			names := []string{"acme", "globex", "initech"}
			var customers []nhi.ID
			for _, name := range names {
				customers = append(customers, w.addCustomer(name))
			}
			team, parent := ledgertest.ID("team"), 0
			w.do(kind.Account, kind.AccountBody{ID: team, Parent: customers[0], Type: "team"})
			subscription := kind.SubscriptionBody{ID: ledgertest.ID("sub"), Customer: customers[0], Plan: "pro", Anchor: uint8(1 + r.IntN(20)), Change: kind.ChangeProrated}
			w.do(kind.SubscriptionSet, subscription)
			wallet := ledgertest.ID("wallet")
			w.do(kind.FundOpen, kind.FundBody{ID: wallet, Customer: customers[1], Name: "credit", Type: kind.Wallet, Amount: 2500})
			var reversible []uint64
			version, adjustments := uint32(1), 0
			for month := time.January; month <= time.March; month++ {
				for w.Now < day(month+1, 1) {
					switch who := r.IntN(3); r.IntN(14) {
					case 0:
						parent = (parent + 1) % 3
						w.do(kind.MoveAccount, kind.MoveAccountBody{Account: team, Parent: customers[parent]})
					case 1, 2:
						if len(reversible) > 0 {
							i := r.IntN(len(reversible))
							w.reverse(reversible[i], "wrong")
							reversible = slices.Delete(reversible, i, i+1)
						}
					case 3:
						version++
						w.do(kind.PlanSet, kind.PlanBody{Name: "pro", Version: version, Currency: "EUR", Months: 1, Fees: []kind.Fee{{Name: "base", Amount: r.Uint64N(9000)}}})
						w.do(kind.SubscriptionSet, subscription)
					case 4:
						w.do(kind.FundTopUp, kind.TopUpBody{Fund: wallet, Amount: 100, Reason: "gift"})
					case 5, 6:
						reversible = append(reversible, w.useExternal(names[who], "tokens", r.Uint64N(400)))
					case 7, 8:
						reversible = append(reversible, w.use(team, "tokens", r.Uint64N(400), kind.Dim{Name: "model", Value: "small"}))
					default:
						reversible = append(reversible, w.use(customers[who], []string{"tokens", "peak", "calls"}[r.IntN(3)], 1+r.Uint64N(20)))
					}
					if w.Advance(time.Duration(r.IntN(24)) * time.Hour); r.IntN(3) == 0 {
						w.Seal()
					}
				}
				log := w.export(day(month, 1), day(month+1, 1))
				for _, who := range customers {
					want := w.draftFromExport(who, log)
					got := w.issue(who, fmt.Sprintf("2026-%02d", month))
					if d := invoice.Diff(got, want); d != "" {
						t.Fatalf("%s: the invoice from the index differs: %s", month, d)
					}
					if _, err := invoicing.New(invoicing.Config{}).Check(t.Context(), invoicing.Source{Invoice: got, Log: log, Book: w.book}, nil); err != nil {
						t.Fatalf("%s: the whole log rejects the invoice: %v", month, err)
					}
					result := must(w.check(got, w.evidence(got)))(t)
					for _, line := range result.Unverified {
						if strings.Contains(line, "reversed usage") {
							adjustments++
						} else if !strings.HasPrefix(line, "that no event") && !strings.HasPrefix(line, "which accounts") && !strings.HasPrefix(line, "tax rate") &&
							!strings.Contains(line, "(terms.") && !strings.HasSuffix(line, "--book") &&
							!strings.HasPrefix(line, "how many included units") && !strings.Contains(line, "restated months") && !strings.Contains(line, "was billed before") {
							t.Errorf("%s: the evidence does not confirm: %s", month, line)
						}
					}
				}
			}
			if adjustments == 0 {
				t.Error("no invoice had an adjustment")
			}
		})
	}
}

// After the first call has indexed the log, an invoice reads only its customer's leaves and the last block.
func TestDraftReadsOnlyTheCustomersLeaves(t *testing.T) {
	lane.Volume(t)
	w := newWorld(t)
	small, large := w.addCustomer("small"), w.addCustomer("large")
	w.use(small, "tokens", 10)
	const batches, perBatch = 2 * blockSize / 512, 512
	for range batches {
		events := make([]ledgertest.Signed, perBatch)
		for i := range events {
			events[i] = w.usageEvent(large, "tokens", 1)
		}
		w.SubmitBatch(events...)
	}
	w.use(small, "tokens", 20)
	leavesRead := func(who nhi.ID, wantNet string) (n uint64) {
		err := w.service.withSession(t.Context(), w.Tenant[:], nil, func(s *session) error {
			b := &batch{session: s, options: must(parseOptions("", nil))(t), emit: func(_ *cretov1.InvoiceResult, inv *invoice.Invoice) error {
				if inv.Net != wantNet {
					t.Errorf("got net %s, want %s", inv.Net, wantNet)
				}
				return nil
			}}
			_, err := b.run(t.Context(), [][]byte{who[:]})
			n = s.done
			return err
		})
		return must(n, err)(t)
	}
	leavesRead(large, "1638.40")
	if n := leavesRead(small, "1.50"); n > 100 {
		t.Errorf("the small customer's invoice read %d of %d leaves, want at most 100", n, batches*perBatch)
	}
	inv := w.preview(small, "")
	if size := len(w.evidence(inv)); size > 40<<10 {
		t.Errorf("the small customer's evidence has %d bytes, want at most 40 KiB", size)
	}
	inv = w.preview(large, "")
	must(w.check(inv, w.evidence(inv)))(t)
}

func TestIssueIsSafeToRepeat(t *testing.T) {
	w := newWorld(t)
	acme, idle := w.addCustomer("acme"), w.addCustomer("idle")
	w.use(acme, "tokens", 100)
	if _, err := w.service.IssueInvoice(t.Context(), w.request(acme, "2026-01")); status.Code(err) != codes.FailedPrecondition {
		t.Errorf("issuing a running month: got %v, want FailedPrecondition", err)
	}
	w.Now = day(2, 3)
	first := w.issue(acme, "2026-01")
	again := must(w.service.IssueInvoice(t.Context(), w.request(acme, "2026-01")))(t)
	if got := w.parse(again, nil); !again.GetAlreadyIssued() || got.Details != first.Details || got.Total != "5.95" {
		t.Errorf("got %+v with total %s, want the first invoice %+v with total 5.95", got.Details, got.Total, first.Details)
	}
	if r := must(w.service.IssueInvoice(t.Context(), w.request(idle, "2026-01")))(t); !r.GetNothingToBill() || r.GetIssued() != nil {
		t.Errorf("got %v, want nothing to bill", r)
	}
}

func TestErasingACustomerErasesItsInvoices(t *testing.T) {
	w := newWorld(t)
	acme, globex := w.addCustomer("acme"), w.addCustomer("globex")
	w.use(acme, "tokens", 100)
	w.use(globex, "tokens", 100)
	w.Now = day(2, 3)
	erased, kept := w.issue(acme, "2026-01"), w.issue(globex, "2026-01")
	job := w.do(ledger.KindEraseSubject, &ledger.EraseSubjectBody{Subject: acme})
	w.Apply(&ledger.Command{Type: ledger.CommandErase, Tenant: w.Tenant, Job: job.Index})
	for inv, want := range map[*invoice.Invoice]codes.Code{erased: codes.NotFound, kept: codes.OK} {
		_, err := w.service.GetInvoiceDocument(t.Context(), &cretov1.GetInvoiceDocumentRequest{Tenant: w.Tenant[:], Number: inv.Details.Number})
		if status.Code(err) != want {
			t.Errorf("%s: got %v, want %s", inv.Details.Number, err, want)
		}
	}
	must(w.check(erased, w.evidence(erased)))(t)
}

func TestBookChoice(t *testing.T) {
	w := newWorld(t)
	acme, late := w.addCustomer("acme"), w.addCustomer("late")
	w.use(acme, "tokens", 100)
	other := func(id, effective, unitPrice string) string {
		return fmt.Sprintf("{id: %s, currency: EUR, effective: %s, charges: [{id: t, meter: tokens, tiers: [{price: %s}]}]}", id, effective, unitPrice)
	}
	wantRefusal := func(who nhi.ID, text string) {
		t.Helper()
		if _, err := w.service.PreviewInvoice(t.Context(), w.request(who, "2026-01")); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("got %v, want a refusal with %q", err, text)
		}
	}

	// A new version within the month prices no usage from before it, with or without an interim invoice.
	w.activate(other("standard", "2026-01-10", "1"))
	w.Now = day(1, 15)
	w.use(acme, "tokens", 7)
	w.use(late, "tokens", 3)
	w.Now = day(2, 3)
	if inv := w.preview(acme, "2026-01"); inv.Net != "12.00" {
		t.Errorf("got net %s, want 12.00", inv.Net)
	}
	if inv := w.issue(late, "2026-01"); inv.Net != "3.00" || w.issue(late, "2026-01").Details != inv.Details {
		t.Errorf("got net %s, want 3.00 and the same invoice on a retry", inv.Net)
	}
	interim := w.request(acme, "")
	interim.Options.FromNs, interim.Options.ToNs, interim.Options.Interim = new(day(1, 1)), day(1, 10), true
	first, rest := w.parse(w.service.IssueInvoice(t.Context(), interim)), w.issue(acme, "2026-01")
	if first.Net != "5.00" || rest.Net != "7.00" {
		t.Errorf("got nets %s and %s, want 5.00 and 7.00", first.Net, rest.Net)
	}
	must(w.check(rest, w.evidence(rest)))(t)

	// Among several books, the plan decides.
	partner := w.activate(other("partner", "2026-01-01", "2"))
	wantRefusal(acme, "several price books in EUR are active (partner, standard)")
	w.do(kind.PlanSet, kind.PlanBody{Name: "partner", Version: 1, Currency: "EUR", Months: 1, Book: partner.Hash()})
	w.do(kind.SubscriptionSet, kind.SubscriptionBody{ID: ledgertest.ID("sub"), Customer: acme, Plan: "partner", Change: kind.ChangeNow})
	w.use(acme, "tokens", 4)
	if inv := w.preview(acme, "2026-02"); inv.Book.ID != "partner" || inv.Net != "8.00" {
		t.Errorf("got book %s and net %s, want partner and 8.00", inv.Book.ID, inv.Net)
	}
}

func TestRecurringMeterCarriesOver(t *testing.T) {
	w := newWorld(t)
	w.do(kind.MeterDefine, kind.MeterBody{Name: "seats", Version: 1, Unit: "seat", Aggregation: kind.UniqueCount, Property: "user", Recurring: true})
	w.book = w.activate("{id: standard, currency: EUR, effective: 2026-01-01, charges: [{id: seats, meter: seats, tiers: [{price: 10}]}]}")
	acme, globex := w.addCustomer("acme"), w.addCustomer("globex")
	w.use(acme, "seats", 1, kind.Dim{Name: "user", Value: "ann"})
	w.use(acme, "seats", 1, kind.Dim{Name: "user", Value: "bob"})
	w.use(globex, "seats", 1, kind.Dim{Name: "user", Value: "cy"})
	w.Now = day(4, 3)
	for who, want := range map[nhi.ID]string{acme: "20.00", globex: "10.00"} {
		inv := w.issue(who, "2026-03")
		if must(w.check(inv, w.evidence(inv)))(t); inv.Net != want {
			t.Errorf("got net %s in a month without events, want %s", inv.Net, want)
		}
	}
	_, err := invoicing.New(invoicing.Config{}).Check(t.Context(), invoicing.Source{Invoice: w.issue(acme, "2026-03"), Log: w.export(day(3, 1), day(4, 1)), Book: w.book}, nil)
	if err != nil {
		t.Errorf("the month's log rejects the invoice: %v", err)
	}
}

func TestInvalidOptions(t *testing.T) {
	rate := func(percent, amount string) []*cretov1.InvoiceRate {
		return []*cretov1.InvoiceRate{{Name: "x", Percent: percent, Amount: amount}}
	}
	for name, o := range map[string]*cretov1.InvoiceOptions{
		"end without start":    {ToNs: 5},
		"end before start":     {FromNs: new(int64(9)), ToNs: 5},
		"two books":            {Book: "{}", BookId: "b"},
		"negative tax":         {Taxes: rate("-1", "")},
		"tax as an amount":     {Taxes: rate("", "5")},
		"percent and amount":   {Discounts: rate("1", "5")},
		"discount above 100%":  {Discounts: rate("101", "")},
		"negative extra line":  {ExtraLines: rate("", "-5")},
		"comma in the amount":  {ExtraLines: rate("", "1,50")},
		"extra line a percent": {ExtraLines: rate("5", "")},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := parseOptions("", o)
			wantCode(t, err, invoicing.Invalid)
		})
	}
}
