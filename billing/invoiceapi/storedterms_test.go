package invoiceapi

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

var vat19 = []kind.TaxRate{{Name: "VAT", Percent: "19"}}

func percentOff(name, percent string, from, until int64) kind.Discount {
	return kind.Discount{Name: name, Percent: percent, From: from, Until: until}
}

// plainRequest has no option that concerns the terms.
func (w *world) plainRequest(who nhi.ID, period string) *cretov1.InvoiceRequest {
	req := w.request(who, period)
	req.Options.Taxes = nil
	return req
}

func (w *world) issuePlain(who nhi.ID, period string) *invoice.Invoice {
	w.T.Helper()
	return w.parse(w.service.IssueInvoice(w.T.Context(), w.plainRequest(who, period)))
}

// uncheckedTerms returns what a verifier cannot confirm of an invoice's discounts, taxes and due date.
func (w *world) uncheckedTerms(inv *invoice.Invoice) []string {
	w.T.Helper()
	return slices.DeleteFunc(must(w.check(inv, w.evidence(inv)))(w.T).Unverified, func(line string) bool {
		return line != "discounts" && !strings.HasPrefix(line, "tax rate") && !strings.Contains(line, "stored terms") && !strings.Contains(line, "customer's terms")
	})
}

func TestEveryWayToInvoiceAppliesStoredTerms(t *testing.T) {
	w := newWorld(t)
	acme := w.addCustomer("acme")
	w.do(kind.CustomerTerms, kind.TermsBody{
		Customer: acme, Version: 1, Discounts: []kind.Discount{percentOff("loyalty", "20", day(1, 1), 0)}, Taxes: vat19, DaysToPay: new(uint16(30)),
	})
	w.do(kind.CustomerSet, kind.CustomerBody{ID: acme, Account: acme, Currency: "EUR"}) // as a change of its name does
	w.use(acme, "tokens", 2000)
	w.Now = day(2, 2)

	results, _, err := invoicing.FetchDrafts(t.Context(), w.conn, &cretov1.DraftInvoicesRequest{Tenant: w.Tenant[:], Period: "2026-01"}, func(uint64, uint64) {})
	log := w.export(day(1, 1), day(2, 1))
	invoices := map[string]*invoice.Invoice{
		"run":     w.parse(must(results, err)(t)[0], nil),
		"preview": w.parse(w.service.PreviewInvoice(t.Context(), w.plainRequest(acme, "2026-01"))),
		"export":  w.draftFromExport(acme, log),
		"issue":   w.issuePlain(acme, "2026-01"),
	}
	for name, inv := range invoices {
		if inv.Net != "80.00" || inv.Total != "95.20" || len(inv.Departures()) > 0 {
			t.Errorf("%s: got net %s, total %s and departures %q, want 80.00, 95.20 and none", name, inv.Net, inv.Total, inv.Departures())
		}
	}
	issued := invoices["issue"]
	if got := w.uncheckedTerms(issued); len(got) > 0 {
		t.Errorf("the evidence leaves unchecked: %q", got)
	}
	record := must(w.service.GetInvoiceDocument(t.Context(), &cretov1.GetInvoiceDocumentRequest{Tenant: w.Tenant[:], Number: issued.Details.Number}))(t).GetIssued()
	if want := "2026-03-04"; record.GetDueDate() != want || issued.Details.DueDate() != want {
		t.Errorf("got due dates %q in the record and %q in the document, want %s", record.GetDueDate(), issued.Details.DueDate(), want)
	}
}

func TestDiscountsWithinAMonth(t *testing.T) {
	// February has 28 days, and 280 EUR of usage.
	for name, c := range map[string]struct {
		discounts []kind.Discount
		net       string
	}{
		"starts":           {[]kind.Discount{percentOff("a", "50", day(2, 22), 0)}, "245.00"},
		"ends":             {[]kind.Discount{percentOff("a", "50", 0, day(2, 8))}, "245.00"},
		"has ended":        {[]kind.Discount{percentOff("a", "50", 0, day(2, 1))}, "280.00"},
		"starts later":     {[]kind.Discount{percentOff("a", "50", day(3, 1), 0)}, "280.00"},
		"one after other":  {[]kind.Discount{percentOff("a", "100", 0, day(2, 10)), percentOff("b", "100", day(2, 10), 0)}, "0.00"},
		"both at once":     {[]kind.Discount{percentOff("a", "50", 0, 0), percentOff("b", "50", 0, 0)}, "70.00"},
		"amount":           {[]kind.Discount{{Name: "a", Amount: "56"}}, "224.00"},
		"amount, a week":   {[]kind.Discount{{Name: "a", Amount: "56", From: day(2, 22)}}, "266.00"},
		"amount above all": {[]kind.Discount{{Name: "a", Amount: "1000"}}, "0.00"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.Now = day(2, 1)
			acme := w.addCustomer("acme")
			w.do(kind.CustomerTerms, kind.TermsBody{Customer: acme, Version: 1, Discounts: c.discounts, NoTax: true})
			w.use(acme, "tokens", 5600)
			w.Now = day(3, 2)
			if got := w.uncheckedTerms(w.wantVerified(w.issuePlain(acme, "2026-02"), c.net)); len(got) > 0 {
				t.Errorf("the evidence leaves unchecked: %q", got)
			}
		})
	}
}

func TestInterimInvoicesShareAMonthlyAmount(t *testing.T) {
	w := newWorld(t)
	w.Now = day(2, 1)
	acme := w.addCustomer("acme")
	w.do(kind.CustomerTerms, kind.TermsBody{Customer: acme, Version: 1, Discounts: []kind.Discount{{Name: "a", Amount: "28"}}, NoTax: true})
	w.use(acme, "tokens", 2000)
	w.Now = day(2, 9)
	req := w.plainRequest(acme, "")
	req.Options.FromNs, req.Options.ToNs, req.Options.Interim = new(day(2, 1)), day(2, 8)+int64(3*time.Hour), true
	w.wantVerified(w.parse(w.service.IssueInvoice(t.Context(), req)), "93.00")
	w.use(acme, "tokens", 2000)
	w.Now = day(3, 2)
	w.wantVerified(w.issuePlain(acme, "2026-02"), "79.00")
}

func TestEarlierMonthsKeepTheirTerms(t *testing.T) {
	w := newWorld(t)
	acme := w.addCustomer("acme")
	set := func(version uint32, percent, tax string) {
		w.do(kind.CustomerTerms, kind.TermsBody{
			Customer: acme, Version: version, Discounts: []kind.Discount{percentOff("loyalty", percent, 0, day(3, 1))}, Taxes: []kind.TaxRate{{Name: "VAT", Percent: tax}},
		})
	}
	set(1, "20", "10")
	w.use(acme, "tokens", 2000)
	january := w.use(acme, "tokens", 2000)
	w.Now = day(2, 2)
	w.wantVerified(w.issuePlain(acme, "2026-01"), "160.00")

	// February gets no invoice. March bills it with the discount that it had, and March has none.
	set(2, "50", "20")
	w.use(acme, "tokens", 2000)
	february := w.use(acme, "tokens", 2000)
	w.Now = day(3, 2)
	w.use(acme, "tokens", 200)
	w.Now = day(4, 2)
	w.wantVerified(w.issuePlain(acme, "2026-03"), "110.00")

	// Each refund has the discount and the tax with which its month was billed.
	set(3, "90", "30")
	w.reverse(january, "twice")
	w.reverse(february, "twice")
	w.Now = day(5, 2)
	if inv := w.wantVerified(w.issuePlain(acme, "2026-04"), "-130.00"); inv.Total != "-148.00" {
		t.Errorf("got total %s, want -148.00: %+v", inv.Total, inv.Taxes)
	}
}

func TestReissuedInvoiceHasCorrectedTerms(t *testing.T) {
	w := newWorld(t)
	acme := w.addCustomer("acme")
	w.use(acme, "tokens", 2000)
	w.Now = day(2, 2)
	first := w.issue(acme, "2026-01")
	w.do(kind.CustomerTerms, kind.TermsBody{Customer: acme, Version: 1, NoTax: true, Discounts: []kind.Discount{
		percentOff("forgotten", "20", day(1, 1), 0), percentOff("new", "50", day(2, 1), 0),
	}})
	w.wantVerified(first, "100.00")
	w.do(kind.InvoiceVoid, kind.MoveBody{Number: first.Details.Number, Reason: "wrong terms"})
	if inv := w.issuePlain(acme, "2026-01"); w.wantVerified(inv, "80.00").Total != "80.00" {
		t.Errorf("got total %s, want 80.00", inv.Total)
	}
}

func TestOptionsBesideStoredTerms(t *testing.T) {
	w := newWorld(t)
	acme := w.addCustomer("acme")
	w.do(kind.CustomerTerms, kind.TermsBody{
		Customer: acme, Version: 1, Discounts: []kind.Discount{percentOff("loyalty", "20", 0, 0)},
		Taxes: []kind.TaxRate{{Name: "VAT reverse charge", Percent: "0"}}, DaysToPay: new(uint16(14)),
	})
	w.use(acme, "tokens", 2000)
	w.Now = day(2, 2)
	rate := func(name, percent string) []*cretov1.InvoiceRate {
		return []*cretov1.InvoiceRate{{Name: name, Percent: percent}}
	}
	for name, c := range map[string]struct {
		options        *cretov1.InvoiceOptions
		total, departs string
		warnings       int
	}{
		"defaults of a run":  {&cretov1.InvoiceOptions{Taxes: rate("VAT", "19"), Due: "2026-12-01"}, "80.00", "", 2},
		"nothing overridden": {&cretov1.InvoiceOptions{OverrideTerms: true}, "80.00", "", 0},
		"tax":                {&cretov1.InvoiceOptions{Taxes: rate("VAT", "19"), OverrideTerms: true}, "95.20", invoice.PartTaxes, 0},
		"no tax":             {&cretov1.InvoiceOptions{Taxes: rate("none", ""), OverrideTerms: true}, "80.00", invoice.PartTaxes, 0},
		"due date":           {&cretov1.InvoiceOptions{Due: "2026-12-01", OverrideTerms: true}, "80.00", invoice.PartDueDate, 0},
		"another discount":   {&cretov1.InvoiceOptions{Discounts: rate("outage", "50")}, "40.00", invoice.PartDiscounts, 0},
		"the same name":      {&cretov1.InvoiceOptions{Discounts: rate("loyalty", "30")}, "70.00", invoice.PartDiscounts, 0},
		"extra line":         {&cretov1.InvoiceOptions{ExtraLines: []*cretov1.InvoiceRate{{Name: "rerated", Amount: "10"}}}, "90.00", "", 0},
	} {
		r, err := w.service.PreviewInvoice(t.Context(), &cretov1.InvoiceRequest{Tenant: w.Tenant[:], Customer: acme[:], Period: "2026-01", Options: c.options})
		inv := w.parse(r, err)
		if inv.Total != c.total || strings.Join(inv.Departures(), "") != c.departs || len(r.GetWarnings()) != c.warnings {
			t.Errorf("%s: got %s, departures %q and warnings %v, want %s, %q and %d", name, inv.Total, inv.Departures(), r.GetWarnings(), c.total, c.departs, c.warnings)
		}
		unchecked := fmt.Sprint(w.uncheckedTerms(inv))
		if c.departs == "" && unchecked != "[]" || c.departs != "" && !strings.Contains(unchecked, "stored terms in its "+c.departs) {
			t.Errorf("%s: got unchecked %s", name, unchecked)
		}
	}
}

func TestMisstatedTermsFail(t *testing.T) {
	for name, edit := range map[string]func(*invoice.Terms){
		"left out":        func(t *invoice.Terms) { t.Stored = nil },
		"earlier version": func(t *invoice.Terms) { t.Stored = &invoice.StoredTerms{Version: 1, NoTax: true} },
		"later version":   func(t *invoice.Terms) { t.Stored.Version++ },
		"no discount":     func(t *invoice.Terms) { t.Stored.Discounts = nil },
		"another rate":    func(t *invoice.Terms) { t.Stored.Taxes[0].Percent = price.Int(7) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			acme := w.addCustomer("acme")
			w.do(kind.CustomerTerms, kind.TermsBody{Customer: acme, Version: 1, NoTax: true})
			w.do(kind.CustomerTerms, kind.TermsBody{Customer: acme, Version: 2, Taxes: vat19, Discounts: []kind.Discount{percentOff("a", "20", 0, 0)}})
			w.use(acme, "tokens", 2000)
			w.Now = day(2, 2)
			inv := w.preview(acme, "2026-01")
			edit(inv.Terms)
			w.issueAsIs(inv)
			_, err := w.check(inv, w.evidence(inv))
			wantCode(t, err, invoicing.TermsMismatch)
		})
	}
}

func TestDraftWithOutdatedTermsIsRefused(t *testing.T) {
	w := newWorld(t)
	acme := w.addCustomer("acme")
	w.use(acme, "tokens", 2000)
	w.Now = day(2, 2)
	draft := w.preview(acme, "2026-01")
	w.do(kind.CustomerTerms, kind.TermsBody{Customer: acme, Version: 1, NoTax: true})
	body := must(must(invoicing.IssueRequest{Invoice: draft}.Body())(t).Encode())(t)
	err := w.service.Screen(t.Context(), &nhi.Event{Tenant: w.Tenant, Kind: kind.InvoiceIssue, Body: body}, []nhi.Addendum{{Data: invoicing.Pack(draft)}})
	if err == nil || !strings.Contains(err.Error(), "terms have changed") {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestWhoSetsTerms(t *testing.T) {
	w := newWorld(t)
	terms := kind.TermsBody{Customer: w.addCustomer("acme"), Version: 1, NoTax: true}
	app := w.Register("app", registry.Service)
	w.Want(verify.OutcomeUnauthorized, w.Submit(w.Event(app, kind.CustomerTerms, terms))...)
	w.Want(verify.OutcomeUnauthorized, w.Submit(w.Under(w.Delegate(nil, w.clerk, app, nil), app, kind.CustomerTerms, w.Tenant, terms))...)
	w.Accepted(w.Submit(w.Event(w.clerk, kind.CustomerTerms, terms))...)
	w.Want(verify.OutcomeConflict, w.Submit(w.Event(w.clerk, kind.CustomerTerms, terms))...)

	old := newWorldAt(t, level.V8)
	terms.Customer = old.addCustomer("acme")
	if r := old.Submit(old.Event(old.Authority, kind.CustomerTerms, terms))[0]; r.Err == nil && r.Outcome.Accepted() {
		t.Error("level 8 accepts terms")
	}
}

// ResolveTerms parses the numbers of accepted terms without a check.
func TestTermsAcceptOnlyPlainNumbers(t *testing.T) {
	for text, valid := range map[string]bool{
		"19": true, "0.5": true, "9.975": true, "100": true,
		"": false, "0": false, "0.0": false, "100.5": false, "101": false, "-1": false, "07": false, "1.": false, ".5": false, "1e1": false, "1.2.3": false, "0.0000001": false,
	} {
		terms := kind.TermsBody{Customer: nhi.ID{1}, Version: 1, Discounts: []kind.Discount{percentOff("a", text, 0, 0)}}
		if err := terms.Check(); (err == nil) != valid {
			t.Errorf("%q: got %v, want valid: %t", text, err, valid)
		}
	}
}
