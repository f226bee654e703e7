package invoice

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// Two invoices within a month come to what one for the whole month does: a minimum is owed once, tiers and included units go on, and what the
// ledger took back after the first invoice is given back on the second.
func TestTwoInvoicesInAMonth(t *testing.T) {
	s := newShop(t)
	mine := nhi.ID{1}
	at := func(l *verify.Leaf) { l.Account = mine }
	rfc := func(ns int64) string { return time.Unix(0, ns).UTC().Format(time.RFC3339Nano) }
	from := s.l.Time
	s.use(0, "tok", 80, "", at) // 0
	s.use(0, "gpu", 3, "", at)
	s.use(0, "disk", 5, "", at)
	s.use(1, "calls", 1, "", at) // 3
	middle := s.l.Time + 1
	s.use(1, "tok", 60, "", at)
	s.use(1, "disk", 2, "", at)
	call := uint64(3)
	s.use(1, "calls", 1, "", func(l *verify.Leaf) { l.Account, l.Kind, l.Reverses = mine, "system.void", &call })
	to := s.l.Time + 1
	s.seal()
	book := parseBook(t, `{"id":"b","currency":"EUR","effective":"2026-01-01T00:00:00Z","charges":[
		{"id":"tok","meter":"tok","tiers":[{"up_to":"100","price":"1"},{"price":"0.5"}]},
		{"id":"gpu","meter":"gpu","tiers":[{"price":"1"}],"minimum":"20"},
		{"id":"calls","meter":"calls","tiers":[{"price":"7"}]}]}`)
	included := []Included{{Meter: "tok", Units: "10"}}
	terms := Terms{Customer: nhi.ID{9}.String(), Usage: []Source{{Account: mine.String()}}, Included: included, Subscribed: true}
	bill := func(terms Terms, from, to int64) *Invoice {
		t.Helper()
		inv, err := s.billTo(&terms, s.file(from, to), book)
		if err != nil {
			t.Fatal(err)
		}
		return inv
	}
	whole, first := bill(terms, from, to), bill(terms, from, middle)
	terms.Billed = &Billed{From: rfc(from), To: rfc(middle), Included: included, Subscribed: true}
	second := bill(terms, from, to)
	// 70 tokens, the minimum and a call; then 30 tokens at 1 and 30 at 0.5, without the call.
	if first.Net != "97.00" || second.Net != "38.00" || whole.Net != "135.00" {
		t.Errorf("got %s, then %s, and %s for the whole month, want 97.00, 38.00 and 135.00", first.Net, second.Net, whole.Net)
	}
	if second.From != first.To || second.To != whole.To {
		t.Errorf("the second is from %s to %s, want from %s to %s", second.From, second.To, first.To, whole.To)
	}
	if len(second.Unpriced) != 1 || second.Unpriced[0].Units != "2" {
		t.Errorf("got unpriced %+v, want 2 of disk", second.Unpriced)
	}
	for _, i := range second.Items {
		var sum price.Decimal
		for _, x := range i.Shares {
			sum = sum.Add(price.MustParse(x.Amount))
		}
		if !sum.Equal(price.MustParse(i.Amount)) {
			t.Errorf("%s: shares add up to %s, want %s", i.Charge, sum, i.Amount)
		}
	}
	if tok := second.Items[0]; tok.Units != "60" || tok.Included != "" || len(tok.Shares) != 1 {
		t.Errorf("got %+v, want the 60 tokens since the first invoice, by who used them", tok)
	}
	if _, err := s.billTo(&terms, s.file(middle, to), book); err == nil {
		t.Error("a log without the beginning of the month was billed")
	}
	terms.Billed = &Billed{From: rfc(from), To: rfc(to)}
	if _, err := s.billTo(&terms, s.file(from, to), book); err == nil {
		t.Error("a period was billed that other invoices have billed altogether")
	}
}
