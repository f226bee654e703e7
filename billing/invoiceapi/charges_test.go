package invoiceapi

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// dealBook has a list price, a price that two customers share, and one that only globex has.
const dealBook = `
id: standard
currency: EUR
effective: 2026-01-%02d
charges:
  - {id: list, meter: tokens, tiers: [{price: %d}]}
  - {id: partners, meter: tokens, where: {contract: [acme, globex-eu]}, tiers: [{price: 0.5}]}
  - {id: globex-deal, meter: tokens, where: {contract: [globex]}, tiers: [{price: 0.37137}]}
model_table:
  models:
    - {names: [small], rates: [{prices: {llm_tokens_input: 0.01}}]}
    - {names: [globex-tuned], rates: [{prices: {llm_tokens_input: 0.37137}}]}
`

// checkWith verifies an invoice against its evidence and some whole books, the invoice's last one first.
func (w *world) checkWith(inv *invoice.Invoice, books ...*price.Book) (*invoicing.CheckResult, error) {
	e := must(invoicing.OpenEvidence(bytes.NewReader(w.evidence(inv)), inv, w.Trust()))(w.T)
	return invoicing.New(invoicing.Config{}).Check(w.T.Context(), invoicing.Source{Invoice: inv, Log: e, Book: books[0], Books: books[1:]}, nil)
}

func countContaining(list []string, part string) (n int) {
	for _, s := range list {
		if strings.Contains(s, part) {
			n++
		}
	}
	return n
}

func TestFilesHaveOnlyTheUsedCharges(t *testing.T) {
	w := newWorld(t)
	acme := w.addCustomer("acme")
	first, second := w.activate(fmt.Sprintf(dealBook, 1, 2)), w.activate(fmt.Sprintf(dealBook, 11, 3))
	wrong := w.use(acme, "tokens", 100)
	w.use(acme, "tokens", 10, kind.Dim{Name: "contract", Value: "acme"})
	w.Now = day(1, 20)
	w.use(acme, "tokens", 1)
	w.use(acme, kind.TokensInput, 100, kind.Dim{Name: "model", Value: "small"})
	w.Now = day(2, 2)
	january := w.wantVerified(w.issue(acme, "2026-01"), "209.00")
	w.reverse(wrong, "wrong")
	w.Now = day(3, 2)
	february := w.wantVerified(w.issue(acme, "2026-02"), "-200.00")

	for _, inv := range []*invoice.Invoice{january, february} {
		file := w.evidence(inv)
		if bytes.Contains(file, []byte("\x1f\x8b\x08\x00\x00\x00\x00\x00")) {
			t.Errorf("%s: the evidence has a packed book", inv.From)
		}
		for _, secret := range []string{"globex", "37137"} {
			if bytes.Contains(append(must(invoicing.Marshal(inv))(t), file...), []byte(secret)) {
				t.Errorf("%s: the files contain %q", inv.From, secret)
			}
		}
		for want, r := range []*invoicing.CheckResult{must(w.checkWith(inv, second, first))(t), must(w.checkWith(inv, second))(t), must(w.check(inv, file))(t)} {
			if got := countContaining(r.Unverified, "no other charge applies"); got != want {
				t.Errorf("%s: got %d unchecked books, want %d: %q", inv.From, got, want, r.Unverified)
			}
		}
	}
}

// A seller can issue charges that are not the book's. Only the book shows that.
func TestBookShowsForgedCharges(t *testing.T) {
	for name, forge := range map[string]func(*price.Book){
		"higher price":   func(b *price.Book) { b.Charges[1].Tiers[0].Price = new(price.Int(9)) },
		"omitted charge": func(b *price.Book) { b.Charges = slices.Delete(b.Charges, 1, 2) },
		"unused tier": func(b *price.Book) {
			b.Charges[1].Tiers[0].UpTo = new(price.Int(1000))
			b.Charges[1].Tiers = append(b.Charges[1].Tiers, price.Tier{Price: new(price.Int(9))})
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			acme, book := w.addCustomer("acme"), w.activate(fmt.Sprintf(dealBook, 1, 2))
			w.use(acme, "tokens", 1)
			w.use(acme, "tokens", 10, kind.Dim{Name: "contract", Value: "acme"})
			w.Now = day(2, 2)
			honest := w.preview(acme, "2026-01")
			forge(&honest.Terms.Charges[0].Book)
			forged := must(honest.Terms.Charges[0].Open())(t)
			inv := must(invoicing.Compute(t.Context(), w.export(day(1, 1), day(2, 1)), forged, honest.Meters, honest.Terms))(t)
			w.issueAsIs(inv)
			must(w.check(inv, w.evidence(inv)))(t)
			_, err := w.checkWith(inv, book)
			wantCode(t, err, invoicing.AmountMismatch)
		})
	}
}

func TestUnprovedTermsAreListed(t *testing.T) {
	w := newWorld(t)
	acme := w.addCustomer("acme")
	w.use(acme, "tokens", 100)
	w.use(acme, "cost_eur", 5)
	w.Now = day(2, 2)
	inv := w.issue(acme, "2026-01")
	list := must(w.check(inv, w.evidence(inv)))(t).Unverified
	for _, field := range []string{"terms.known", "terms.finalized", "terms.event_time", "terms.seller_costs"} {
		if countContaining(list, field) != 1 {
			t.Errorf("got %q, want it to list %s", list, field)
		}
	}
}

func TestEvidenceOmitsTheSellersCosts(t *testing.T) {
	w := newWorld(t)
	acme := w.addCustomer("acme")
	w.use(acme, "tokens", 100)
	w.use(acme, "cost_eur", 1)
	w.reverse(w.use(acme, "cost_usd", 2), "wrong")
	later, wrong := w.use(acme, "cost_usd", 3), w.use(acme, "tokens", 20)
	w.Now = day(2, 2)
	w.reverse(later, "wrong")
	january := w.wantVerified(w.issue(acme, "2026-01"), "6.00")
	w.reverse(wrong, "wrong")
	w.Now = day(3, 2)
	for _, inv := range []*invoice.Invoice{january, w.wantVerified(w.issue(acme, "2026-02"), "-1.00")} {
		if bytes.Contains(w.evidence(inv), []byte(kind.MoneyMeterPrefix)) {
			t.Errorf("%s: the evidence has the seller's costs", inv.From)
		}
	}
}

func TestEvidenceHasMoneyThatIsSold(t *testing.T) {
	w := newWorld(t)
	acme := w.addCustomer("acme")
	w.sell("standard", 1, "meter: cost_eur, tiers: [{price: 1.2, per: 1000000000}]")
	w.use(acme, "cost_eur", 10e9)
	w.Now = day(2, 2)
	w.wantVerified(w.issue(acme, "2026-01"), "12.00")
}

func TestBilledEvents(t *testing.T) {
	w := newWorld(t)
	acme := w.addCustomer("acme")
	use := func(n uint64, at int64) string {
		event := w.usageEvent(acme, "tokens", n)
		event.Event.ClientTime = at
		w.Accepted(w.Submit(event)...)
		return fmt.Sprintf("%x used %s, committed %s: %d tokens", event.Event.ID, formatTime(at)[:10], formatTime(w.Now)[:10], n)
	}
	billed := func(inv *invoice.Invoice) (list []string) {
		e := must(invoicing.OpenEvidence(bytes.NewReader(w.evidence(inv)), inv, w.Trust()))(t)
		must(0, invoicing.EachBilled(t.Context(), invoicing.Source{Invoice: inv, Log: e, Book: e.Book}, func(line string, e invoice.BilledEvent) error {
			text := fmt.Sprintf("%x used %s, committed %s: %s %s", e.ID, e.Used.Format(time.DateOnly), e.Committed.Format(time.DateOnly), e.Quantity, e.Meter)
			if line != "" {
				text += ", restated"
			}
			list = append(list, text)
			return nil
		}))(t)
		return list
	}
	w.Now = day(1, 20)
	first := use(10, day(1, 19))
	w.reverse(w.use(acme, "tokens", 999), "wrong")
	w.Now = day(2, 2)
	late, own := use(20, day(1, 31)), use(30, day(2, 1))
	if got, want := billed(w.issue(acme, "2026-01")), []string{first, late}; !slices.Equal(got, want) {
		t.Errorf("January: got %q, want %q", got, want)
	}
	w.Now = day(2, 5)
	tooLate := use(40, day(1, 30))
	w.Now = day(3, 2)
	if got, want := billed(w.issue(acme, "2026-02")), []string{own, first + ", restated", late + ", restated", tooLate + ", restated"}; !slices.Equal(got, want) {
		t.Errorf("February: got %q, want %q", got, want)
	}
}

// Each restated month repeats the customer's accounts and charges.
func TestLongRestatementIsStored(t *testing.T) {
	const months, accounts, models = 36, 500, 50
	w := newWorld(t)
	acme, text := w.addCustomer("acme"), "id: standard\ncurrency: EUR\neffective: 2026-01-01\ncharges: []\nmodel_table:\n  models:\n"
	for i := range models {
		text += fmt.Sprintf("    - {names: [model-%d], rates: [{prices: {llm_tokens_input: 0.%[1]d1, llm_tokens_output: 0.%[1]d7}}]}\n", i)
	}
	w.activate(text)
	var events []ledgertest.Signed
	for i := range models {
		event := w.Event(w.Authority, kind.Usage, kind.UsageBody{
			Quantities: []verify.Quantity{{Meter: kind.TokensInput, N: 7}, {Meter: kind.TokensOutput, N: 3}}, Dims: []kind.Dim{{Name: "model", Value: fmt.Sprint("model-", i)}},
		})
		event.Event.Account = acme
		events = append(events, event)
	}
	w.Submit(events...)
	w.Now = day(2, 2)
	inv := w.preview(acme, "2026-01")
	month := *inv.Terms
	for i := range accounts {
		month.Usage = append(month.Usage, invoice.Source{Account: ledgertest.ID(fmt.Sprint("account", i)).String(), At: acme.String()})
	}
	for i := range months {
		from := ledgertest.Start.AddDate(0, -i-1, 0)
		inv.Terms.Restated = append(inv.Terms.Restated, invoice.Restatement{Name: from.String(), From: from, To: from.AddDate(0, 1, 0), Book: inv.Book, Terms: &month})
	}
	packed := invoicing.Pack(inv)
	if len(inv.Items) != 2*models || len(packed) <= nhi.MaxAddendumBytes {
		t.Fatalf("got %d items in %d bytes, want %d in a large addendum", len(inv.Items), len(packed), 2*models)
	}
	must(0, setDocument(new(cretov1.InvoiceResult), inv))(t)
	body := must(must(invoicing.IssueRequest{Invoice: inv}.Body())(t).Encode())(t)
	event, addendum := w.Event(w.Authority, kind.InvoiceIssue, body), nhi.Addendum{Data: packed}
	event.Event.Addenda = []nhi.Digest{nhi.AddendumDigest(addendum)}
	kinds := billingKinds(w.service.Meter)
	issue := kinds[slices.IndexFunc(kinds, func(k ledger.Kind) bool { return k.Name == kind.InvoiceIssue })]
	must(0, nhi.CheckLargeAddenda(event.Event, []nhi.Addendum{addendum}, issue.LargeAddendum(event.Event)))(t)
	w.setIssued(inv, w.Accepted(w.submitWith(event, addendum)).Detail)
	if got := w.issued(inv.Details.Number); got.Hash() != inv.Hash() {
		t.Error("the stored document differs")
	}
}
