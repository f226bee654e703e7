package invoicing

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// fakeLog is one day with a single usage event of 1,000 units.
type fakeLog struct {
	day int
	err error // the result of verifying the proof
}

func (l fakeLog) Header() *verify.CompletenessHeader {
	return &verify.CompletenessHeader{Tenant: nhi.ID{1}, From: pastDay(l.day).UnixNano(), To: pastDay(l.day + 1).UnixNano(), B: 1}
}

func (l fakeLog) Verify(_ context.Context, visit func(*verify.Leaf, []byte) error) (*verify.Report, error) {
	err := visit(&verify.Leaf{Time: l.Header().From, Account: nhi.ID{2}, Quantities: []verify.Quantity{{Meter: "a", N: 1000}}}, nil)
	return &verify.Report{OK: l.err == nil, Period: &verify.Period{Leaves: 1}}, cmp.Or(err, l.err)
}

func testBook(t *testing.T, unitPrice string) *price.Book {
	t.Helper()
	b, err := ParseBook([]byte("id: b\ncurrency: EUR\neffective: 2020-01-01T00:00:00Z\ncharges: [{id: a, meter: a, tiers: [{price: " + unitPrice + "}]}]"))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// testSource drafts an invoice for 10 EUR plus 19% tax.
func testSource(t *testing.T) Source {
	t.Helper()
	book := testBook(t, "0.01")
	inv, err := New(Config{}).Draft(t.Context(), DraftRequest{Log: fakeLog{}, Book: book, Taxes: []price.Tax{{Name: "VAT", Percent: price.Int(19)}}})
	if err != nil || inv.Total != "11.90" {
		t.Fatalf("Draft = %+v, %v; want a total of 11.90", inv, err)
	}
	return Source{Invoice: inv, Log: fakeLog{}, Book: book}
}

func wantCode(t *testing.T, err error, code Code) {
	t.Helper()
	if e, ok := errors.AsType[*Error](err); !ok || e.Code != code {
		t.Errorf("got %v, want an error with code %d", err, code)
	}
}

func TestDraftErrors(t *testing.T) {
	s, book, failure := New(Config{}), testBook(t, "1"), errors.New("failure")
	for name, req := range map[string]DraftRequest{
		"invalid proof":   {Log: fakeLog{err: failure}, Book: book},
		"failed tax hook": {Log: fakeLog{}, Book: book, TaxHook: func(context.Context, *invoice.Invoice) ([]price.Tax, error) { return nil, failure }},
	} {
		if inv, err := s.Draft(t.Context(), req); inv != nil || !errors.Is(err, failure) {
			t.Errorf("%s: got %v, %v; want no invoice", name, inv, err)
		}
	}
	_, err := s.Draft(t.Context(), DraftRequest{Log: fakeLog{}, Book: book, Customer: &nhi.ID{3}})
	wantCode(t, err, Offline)
	_, err = s.Draft(t.Context(), DraftRequest{Log: fakeLog{}, Book: book, Interim: true})
	wantCode(t, err, NoCustomer)
}

func TestCheckWithUnreachableLedger(t *testing.T) {
	src, down, warnings := testSource(t), errors.New("unreachable"), 0
	src.Invoice.Details.Number = "INV-000001"
	s := New(Config{
		Call: func(context.Context, func(context.Context, Client) error) error { return down },
		Warn: func(w *Error) {
			if errors.Is(w, down) {
				warnings++
			}
		},
	})
	r, err := s.Check(t.Context(), src, nil)
	if err != nil || r.State != NotChecked || r.BookStatus != NotChecked || warnings != 3 {
		t.Errorf("got %+v, %v and %d warnings; want meters, book and record reported as not checked", r, err, warnings)
	}
	src.Invoice.Total = "11.91"
	_, err = s.Check(t.Context(), src, nil)
	wantCode(t, err, AmountMismatch)
	src.Log = fakeLog{day: 1}
	_, err = s.Check(t.Context(), src, nil)
	wantCode(t, err, WrongPeriod)
}

func TestCheckWithAnotherBookNamesTheRightOne(t *testing.T) {
	src := testSource(t)
	src.Book = testBook(t, "0.02")
	_, err := New(Config{}).Check(t.Context(), src, nil)
	wantCode(t, err, AmountMismatch)
	if want := "another price book: its book.sha256 is " + src.Invoice.Book.SHA256; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

// A credit note includes tax. A charge does not, because the next invoice adds it.
func TestRerate(t *testing.T) {
	src := testSource(t)
	for _, tt := range []struct{ price, credit, charge string }{{"0.01", "", ""}, {"0.005", "5.95", ""}, {"0.02", "", "10"}} {
		src.Book = testBook(t, tt.price)
		c, err := New(Config{}).Rerate(t.Context(), src)
		if err != nil || c.Credit != tt.credit || c.Charge != tt.charge {
			t.Errorf("got %+v, %v; want %+v", c, err, tt)
		}
	}
}

func TestIssueValidatesBeforeSubmitting(t *testing.T) {
	for code, modify := range map[Code]func(*invoice.Invoice){
		IsPreview:  func(i *invoice.Invoice) { i.Details.Preview = true },
		NoCustomer: func(i *invoice.Invoice) { i.Terms = nil },
		NoSalt:     func(i *invoice.Invoice) { i.Details = invoice.Details{Buyer: "Acme"} },
		Invalid:    func(i *invoice.Invoice) { i.Book.SHA256 += "00" },
	} {
		inv := testSource(t).Invoice
		inv.Terms = &invoice.Terms{Customer: nhi.ID{3}.String()}
		modify(inv)
		_, err := Issue(t.Context(), nil, nil, IssueRequest{Invoice: inv})
		wantCode(t, err, code)
	}
}
