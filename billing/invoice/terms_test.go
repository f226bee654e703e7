package invoice

import (
	"bytes"
	"encoding/hex"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// An invoice by a customer's terms has its usage alone, from the end of its trial on, its fees by days, and included units at no price.
func TestTerms(t *testing.T) {
	s := newShop(t)
	at := func(id nhi.ID) func(*verify.Leaf) { return func(l *verify.Leaf) { l.Account = id } }
	mine, trial, others := nhi.ID{1}, nhi.ID{2}, nhi.ID{3}
	from := s.l.Time
	s.use(0, "tok", 4, "", at(mine))
	s.use(0, "tok", 1, "s", at(mine))
	s.use(1, "calls", 1, "", at(trial)) // before the trial began
	began := s.l.Time + 1
	s.use(1, "tok", 50, "", at(trial))
	s.use(1, "tok", 70, "", at(others))
	over := s.l.Time + 1
	s.use(1, "tok", 5, "", at(trial))
	to := s.l.Time + 1
	s.seal()
	file, book := s.file(from, to), parseBook(t, bookText)
	terms := &Terms{
		Customer: nhi.ID{9}.String(),
		Usage:    []Source{{Account: mine.String()}, {Account: trial.String(), Trial: time.Unix(0, began).UTC().Format(time.RFC3339Nano), From: time.Unix(0, over).UTC().Format(time.RFC3339Nano)}},
		Fees:     []Fee{{Name: "base", Price: "49.00", Days: 10, Of: 31}},
		Included: []Included{{Meter: "tok", Units: "3"}},
	}
	inv, err := s.billTo(terms, file, book)
	if err != nil {
		t.Fatal(err)
	}
	// 10 of 31 days of 49.00; the small model's token and two others are included, 7 at 1 are not; a call at 0.10.
	if inv.Net != "22.91" || inv.Terms.Fees[0].Amount != "15.81" || terms.Fees[0].Amount != "" {
		t.Errorf("got %s with a fee of %s, want 22.91 with 15.81", inv.Net, inv.Terms.Fees[0].Amount)
	}
	for i, want := range []string{"1", "2"} {
		if got := inv.Items[i].Included; got != want {
			t.Errorf("%s: got %s included, want %s", inv.Items[i].Charge, got, want)
		}
	}
	if again, err := s.billTo(inv.Terms, file, book); err != nil || Diff(inv, again) != "" {
		t.Errorf("computed again by its own terms: %v, %s", err, Diff(inv, again))
	}
	changed := *inv.Terms
	changed.Usage = changed.Usage[:1]
	if again, err := s.billTo(&changed, file, book); err != nil || Diff(inv, again) == "" {
		t.Errorf("other terms give the same invoice, or %v", err)
	}
	for name, bad := range map[string]*Terms{
		"account":  {Usage: []Source{{Account: "x"}}},
		"external": {Usage: []Source{{External: "00"}}},
		"days":     {Fees: []Fee{{Price: "1", Days: 2, Of: 1}}},
		"price":    {Fees: []Fee{{Price: "x", Days: 1, Of: 1}}},
		"included": {Included: []Included{{Meter: "tok", Units: "-1"}}},
	} {
		if _, err := s.billTo(bad, file, book); err == nil {
			t.Errorf("terms with a wrong %s were read", name)
		}
	}
}

// What was settled under a lease without naming an account is on the invoice of whoever pays for the lease's, and so are approvals, whose leaves
// have no quantities.
func TestLeasesAndApprovals(t *testing.T) {
	s := newShop(t)
	mine := nhi.ID{1}
	from := s.l.Time
	s.use(0, "tok", 5, "", func(l *verify.Leaf) {
		l.Kind, l.Account, l.Lease = kind.Settle, nhi.ID{}, &verify.LeaseRef{ID: 7, To: 1}
	})
	s.use(0, "tok", 9, "", func(l *verify.Leaf) {
		l.Kind, l.Account, l.Lease = kind.Settle, nhi.ID{}, &verify.LeaseRef{ID: 8, To: 1}
	})
	for range 2 {
		s.use(0, "tok", 1, "", func(l *verify.Leaf) { l.Kind, l.Account, l.Quantities = "approval.request", mine, nil })
	}
	to := s.l.Time + 1
	s.seal()
	file := s.file(from, to)
	book := parseBook(t, strings.Replace(bookText, `"charges":[`, `"charges":[{"id":"asks","meter":"approvals","tiers":[{"price":"2"}]},`, 1))
	terms := &Terms{Customer: nhi.ID{9}.String(), Usage: []Source{SourceOf(Origin{Lease: 7}), SourceOf(Origin{Account: mine})}}
	inv, err := s.billTo(terms, file, book)
	if err != nil || inv.Net != "9.00" {
		t.Fatalf("got %+v, %v, want 5 at 1 and two approvals at 2", inv, err)
	}
	trust, err := verify.ParseTrust(s.l.Trust())
	if err != nil {
		t.Fatal(err)
	}
	used := NewDraft(book).Sources()
	if _, err := verify.VerifyCompleteness(bytes.NewReader(file), trust, verify.Options{Visit: func(l *verify.Leaf, _, payload []byte) error { return used.Add(l, payload) }}); err != nil {
		t.Fatal(err)
	}
	got := slices.SortedFunc(maps.Keys(used.Last), Origin.Compare)
	if d := cmp.Diff([]Origin{{Account: mine}, {Lease: 7}, {Lease: 8}}, got); d != "" {
		t.Errorf("where usage comes from (-want +got):\n%s", d)
	}
}

// An event whose units a plan includes costs nothing at all, also where each has a fee.
func TestIncludedEvents(t *testing.T) {
	s := newShop(t)
	from := s.l.Time
	for range 3 {
		s.use(0, "calls", 1, "", nil)
	}
	to := s.l.Time + 1
	s.seal()
	terms := &Terms{Customer: nhi.ID{9}.String(), Usage: []Source{{Account: nhi.ID{1}.String()}}, Included: []Included{{Meter: "calls", Units: "2"}}}
	inv, err := s.billTo(terms, s.file(from, to), parseBook(t, bookText))
	if err != nil {
		t.Fatal(err)
	}
	if inv.Net != "0.10" || inv.Items[0].Included != "2" {
		t.Errorf("got %s with %s included, want 0.10 with 2", inv.Net, inv.Items[0].Included)
	}
}

// A commitment is owed by whoever has a plan with the book, and by the whole tenant, also for a month without usage.
func TestNothingUsed(t *testing.T) {
	s := newShop(t)
	from := s.l.Time
	s.use(0, "tok", 1, "", nil)
	to := s.l.Time + 1
	s.seal()
	file := s.file(from, to)
	book := parseBook(t, `{"id":"b","currency":"EUR","effective":"2026-01-01T00:00:00Z","charges":[
		{"id":"gpu","meter":"gpu","tiers":[{"price":"1"}],"commitment":{"amount":"500","true_up":true}},{"id":"tok","meter":"tok","tiers":[{"price":"1"}]}]}`)
	who := nhi.ID{9}.String()
	for _, c := range []struct {
		terms *Terms
		want  string
	}{{nil, "501.00"}, {&Terms{Customer: who}, "0.00"}, {&Terms{Customer: who, Subscribed: true}, "500.00"}} {
		inv, err := s.billTo(c.terms, file, book)
		if err != nil {
			t.Fatal(err)
		}
		if inv.Net != c.want {
			t.Errorf("%+v: got %s, want %s", c.terms, inv.Net, c.want)
		}
		if c.want != "0.00" && inv.Items[0].Shares[0].Amount != "500" {
			t.Errorf("%+v: got shares %+v, want one of 500", c.terms, inv.Items[0].Shares)
		}
	}
}

// The ledger keeps hashes of invoices: how they are made never changes, and only what the ledger gives is not part of them.
func TestHash(t *testing.T) {
	inv := &Invoice{Version: 1, Tenant: "t", From: "a", To: "b", Currency: "EUR", Net: "1.00", Total: "1.00", Items: []Item{{Charge: "<small> & \"x\""}}}
	sum := inv.Hash()
	const want = "d25b733f146d440d85c9beb9dba279c2668067e6e3076a9bf533d5c76b3e0b12"
	if got := hex.EncodeToString(sum[:]); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	inv.Details.Number = "INV-000001"
	if inv.Hash() != sum {
		t.Error("the hash changes with the number")
	}
	for _, d := range []Details{{Due: "x"}, {Seller: "x"}, {Buyer: "x"}, {Note: "x"}, {Salt: "x"}} {
		other := *inv
		if other.Details = d; other.Hash() == sum {
			t.Errorf("the hash does not change with %+v", d)
		}
	}
	inv.Total = "2.00"
	if inv.Hash() == sum {
		t.Error("the hash does not change with the total")
	}
}

// By another book an invoice differs where prices do; another period is no difference of prices.
func TestChanges(t *testing.T) {
	s := newShop(t)
	from := s.l.Time
	s.use(0, "tok", 10, "s", nil)
	s.use(0, "tok", 2, "", nil)
	to := s.l.Time + 1
	s.seal()
	file := s.file(from, to)
	was, err := s.bill(file, parseBook(t, bookText))
	if err != nil {
		t.Fatal(err)
	}
	is, err := s.bill(file, parseBook(t, strings.Replace(bookText, `"price":"1"`, `"price":"0.5"`, 1)))
	if err != nil {
		t.Fatal(err)
	}
	got, err := Changes(was, is)
	want := []Change{{"charge other", "2", "1", "-1"}, {"net", "2.10", "1.10", "-1"}, {"total", "2.50", "1.31", "-1.19"}}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Errorf("got %v (-want +got):\n%s", err, diff)
	}
	is.To = "later"
	if _, err := Changes(was, is); !errors.Is(err, ErrOtherPeriod) {
		t.Errorf("another period: got %v, want %v", err, ErrOtherPeriod)
	}
}
