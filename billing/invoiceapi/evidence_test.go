package invoiceapi

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/test/lane"
)

// billedJanuary returns a world in February in which acme has a plan, a wallet and usage.
func billedJanuary(t *testing.T) (w *world, acme, globex nhi.ID) {
	w = newWorld(t)
	acme, globex = w.addCustomer("acme"), w.addCustomer("globex")
	w.Now = day(1, 11)
	for _, who := range []nhi.ID{acme, globex} {
		w.do(kind.SubscriptionSet, kind.SubscriptionBody{ID: ledgertest.ID("sub" + who.String()), Customer: who, Plan: "pro", Anchor: 1, Change: kind.ChangeNow})
		w.do(kind.FundOpen, kind.FundBody{ID: ledgertest.ID("wallet" + who.String()), Customer: who, Name: "credit", Type: kind.Wallet, Amount: 500})
		w.use(who, "tokens", 300, kind.Dim{Name: "contact", Value: "mail@" + who.String()})
		w.use(who, "peak", 40)
		w.use(who, "peak", 30)
		w.reverse(w.use(who, "tokens", 999), "duplicate of "+who.String())
	}
	w.useExternal("acme", "tokens", 50)
	w.useExternal("globex", "tokens", 50)
	w.Now = day(2, 3)
	return w, acme, globex
}

func TestEvidenceHasNothingOfOtherCustomers(t *testing.T) {
	w, acme, globex := billedJanuary(t)
	w.issue(globex, "2026-01")
	w.issue(acme, "2026-01")
	// February adjusts January for both customers.
	w.Now = day(2, 4)
	for index := range uint64(40) {
		if e := w.Stored(index); e.Leaf.Kind == kind.ExternalUsage {
			w.reverse(index, "late")
		}
		if w.Stored(index).Leaf.Kind == kind.InvoiceIssue {
			break
		}
	}
	w.Now = day(3, 3)
	for month, reversals := range map[string]int{"2026-01": 1, "2026-02": 2} {
		inv := w.issue(acme, month)
		file := append(w.evidence(inv), must(invoicing.Marshal(inv))(t)...)
		external, subscription, wallet := kind.External(w.Tenant, kind.ExternalCustomer, "globex"), ledgertest.ID("sub"+globex.String()), ledgertest.ID("wallet"+globex.String())
		for what, secret := range map[string][]byte{"ID": globex[:], "text": []byte(globex.String()), "external ID": external[:], "subscription": subscription[:], "wallet": wallet[:]} {
			if bytes.Contains(file, secret) {
				t.Errorf("%s: acme's files contain the other customer's %s", month, what)
			}
		}
		if !bytes.Contains(file, acme[:]) {
			t.Errorf("%s: acme's evidence lacks its own ID, so the search above proves nothing", month)
		}
		if got := bytes.Count(file, []byte(kind.Reverse)); got != reversals {
			t.Errorf("%s: got %d reversals, want only acme's %d", month, got, reversals)
		}
	}
}

// eachEdit calls fn with a copy of the invoice for every value in it, with that one value changed.
func eachEdit(t *testing.T, inv *invoice.Invoice, fn func(path string, edited *invoice.Invoice)) {
	var root any
	if err := json.Unmarshal(must(invoicing.Marshal(inv))(t), &root); err != nil {
		t.Fatal(err)
	}
	var visit func(path string, value any, set func(any))
	visit = func(path string, value any, set func(any)) {
		switch v := value.(type) {
		case map[string]any:
			for name, x := range v {
				visit(path+"."+name, x, func(y any) { v[name] = y })
			}
			return
		case []any:
			for i, x := range v {
				visit(fmt.Sprintf("%s[%d]", path, i), x, func(y any) { v[i] = y })
			}
			return
		case string:
			set("1" + v)
		case float64:
			set(v + 1)
		case bool:
			set(!v)
		}
		if edited, err := invoicing.Parse(must(json.Marshal(root))(t)); err == nil {
			fn(path, edited)
		}
		set(value)
	}
	visit("", root, nil)
}

func TestAnyChangeOfAnIssuedInvoiceFails(t *testing.T) {
	w, acme, _ := billedJanuary(t)
	inv := w.issue(acme, "2026-01")
	file := w.evidence(inv)
	// 21 of 31 days cost 21.00. Tokens beyond the 68 included cost 14.10, the peak 4.00, and the wallet pays 5.00.
	if r := must(w.check(inv, file))(t); r.State != invoicing.WasIssued || inv.Net != "34.10" {
		t.Fatalf("got state %q and net %s, want issued and 34.10", r.State, inv.Net)
	}
	edits := 0
	eachEdit(t, inv, func(path string, edited *invoice.Invoice) {
		edits++
		if _, err := w.check(edited, file); err == nil {
			t.Errorf("a change of %s passes", path)
		}
	})
	if edits < 80 {
		t.Errorf("tried %d changes, want at least 80", edits)
	}
}

func TestDamagedEvidenceFails(t *testing.T) {
	lane.Volume(t)
	w, acme, _ := billedJanuary(t)
	inv := w.issue(acme, "2026-01")
	file := w.evidence(inv)
	for i := 0; i < len(file); i += 13 {
		if _, err := w.check(inv, file[:i]); err == nil {
			t.Fatalf("the first %d of %d bytes pass", i, len(file))
		}
		damaged := slices.Clone(file)
		damaged[i] ^= 1
		// The gzip header of the price book has a time and two more bytes that mean nothing.
		if gzip := bytes.Index(file, []byte("\x1f\x8b\x08\x00\x00\x00\x00\x00")); i >= gzip+3 && i < gzip+10 {
			continue
		}
		if _, err := w.check(inv, damaged); err == nil {
			t.Errorf("a flipped bit in byte %d of %d passes", i, len(file))
		}
	}
	if _, err := w.check(inv, append(file, 0)); err == nil {
		t.Error("an appended byte passes")
	}
}

// A seller who changes the terms and issues the result has a valid issue record. The customer's
// records in the evidence, or in the whole log, still contradict it.
func TestInflatedTermsFail(t *testing.T) {
	for name, inflate := range map[string]func(*invoice.Invoice){
		"fee price":      func(inv *invoice.Invoice) { inv.Terms.Fees[0].Price = "99.00" },
		"fee days":       func(inv *invoice.Invoice) { inv.Terms.Fees[0].Days = 31 },
		"fee twice":      func(inv *invoice.Invoice) { inv.Terms.Fees = append(inv.Terms.Fees, inv.Terms.Fees[0]) },
		"included units": func(inv *invoice.Invoice) { inv.Terms.Allowances = nil },
		"wallet":         func(inv *invoice.Invoice) { inv.Terms.Funds[0].Balance = price.Int(1) },
		"aggregation":    func(inv *invoice.Invoice) { inv.Meters[0].Aggregation = "sum" },
		"no definition":  func(inv *invoice.Invoice) { inv.Meters = nil },
	} {
		t.Run(name, func(t *testing.T) {
			w, acme, _ := billedJanuary(t)
			honest, log := w.preview(acme, "2026-01"), w.export(day(1, 1), day(2, 1))
			inflate(honest)
			draft := invoice.NewDraft(w.book)
			if draft.Define(honest.Meters) != nil || draft.Bill(honest.Terms) != nil {
				t.Fatal("the inflated terms are invalid")
			}
			for again := true; again; again = draft.Again() {
				must(log.Verify(t.Context(), draft.Add))(t)
			}
			inv := must(draft.Finish(invoice.Period{Tenant: honest.Tenant, From: ledgertest.Start, To: ledgertest.Start.AddDate(0, 1, 0), Log: honest.Log}, nil))(t)
			if !price.MustParse(honest.Net).Less(price.MustParse(inv.Net)) {
				t.Fatalf("got net %s, want more than %s", inv.Net, honest.Net)
			}
			w.issueAsIs(inv)
			_, err := w.check(inv, w.evidence(inv))
			wantCode(t, err, invoicing.TermsMismatch)
			_, err = invoicing.New(invoicing.Config{}).Check(t.Context(), invoicing.Source{Invoice: inv, Log: log, Book: w.book}, nil)
			wantCode(t, err, invoicing.TermsMismatch)
		})
	}
}

// A log that starts after the plan was set cannot confirm a fee, and says which one.
func TestLaterLogListsUncheckedFigures(t *testing.T) {
	w, acme, _ := billedJanuary(t)
	w.Now = day(3, 3)
	src := invoicing.Source{Invoice: w.preview(acme, "2026-02"), Log: w.export(day(2, 1), day(3, 1)), Book: w.book}
	got := strings.Join(must(invoicing.New(invoicing.Config{}).Check(t.Context(), src, nil))(t).Unverified, "; ")
	for _, want := range []string{`line "base" (31.00)`, "meter definitions", "included units", "wallets", `tax rate "VAT" (19%)`} {
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want it to list %q", got, want)
		}
	}
}

// A subscription can change between a draft and its issue. The evidence still confirms the draft.
func TestChangeBetweenDraftAndIssue(t *testing.T) {
	w, acme, _ := billedJanuary(t)
	inv := w.preview(acme, "2026-01")
	w.do(kind.Account, kind.AccountBody{ID: ledgertest.ID("team"), Parent: acme, Type: "team"})
	w.do(kind.SubscriptionSet, kind.SubscriptionBody{
		ID: ledgertest.ID("backdated"), Customer: acme, Account: ledgertest.ID("team"), Plan: "pro", Start: day(1, 20), Change: kind.ChangeNow,
	})
	w.issueAsIs(inv)
	must(w.check(inv, w.evidence(inv)))(t)
}
