package billing

import (
	"bytes"
	"context"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// worldReads answers from a world.
type worldReads struct{ w *world }

func (r worldReads) View(_ context.Context, tenant nhi.ID, _ cretov1.Consistency, fn func(ledger.View, *cretov1.ReadInfo) error) (err error) {
	r.w.WithView(tenant, func(v ledger.View) { err = fn(v, &cretov1.ReadInfo{TreeSize: v.NextIndex(), TimeNs: r.w.Now}) })
	return err
}

func TestBooksService(t *testing.T) {
	w := newWorld(t)
	s, tenant := &service{reads: worldReads{w}}, w.Tenant[:]
	first, next := book("1", "a", ledgertest.Start), book("2", "a", ledgertest.Start.AddDate(0, 1, 0))
	w.activate(first)
	r := w.activate(next)
	w.ok(w.ada, kind.BookPropose, book("3", "b", ledgertest.Start))

	got, err := s.GetBook(t.Context(), &cretov1.GetBookRequest{Tenant: tenant, Sha256: first.SHA256[:]})
	if err != nil || got.Book.GetUntilNs() != next.Effective || got.Book.ActivatedIndex == nil || got.Read == nil {
		t.Errorf("got %v, %v, want the book until %d", got, err, next.Effective)
	}
	before := r.Index - 1
	got, err = s.GetBook(t.Context(), &cretov1.GetBookRequest{Tenant: tenant, Sha256: first.SHA256[:], Index: &before})
	if err != nil || got.Book.UntilNs != nil {
		t.Errorf("before leaf %d: got %v, %v, want it without an end", r.Index, got, err)
	}
	_, err = s.GetBook(t.Context(), &cretov1.GetBookRequest{Tenant: tenant, Sha256: make([]byte, 32)})
	if status.Code(err) != codes.NotFound {
		t.Errorf("no book: got %v, want NotFound", err)
	}
	if _, err = s.ListBooks(t.Context(), &cretov1.ListBooksRequest{Tenant: tenant, Cursor: "zz"}); status.Code(err) != codes.InvalidArgument {
		t.Errorf("a cursor of nobody: got %v, want InvalidArgument", err)
	}
	var last []byte
	active := 0
	for n, cursor := 0, ""; ; n++ {
		l, err := s.ListBooks(t.Context(), &cretov1.ListBooksRequest{Tenant: tenant, PageSize: 1, Cursor: cursor})
		if err != nil || len(l.Books) != 1 || bytes.Compare(last, l.Books[0].Sha256) >= 0 {
			t.Fatalf("page %d: got %v, %v, want the next book", n, l, err)
		}
		last = l.Books[0].Sha256
		if l.Books[0].ActivatedIndex != nil {
			active++
		}
		if cursor = l.NextCursor; cursor == "" {
			if n != 2 || active != 2 {
				t.Errorf("got %d books, %d of them active, want 3 and 2", n+1, active)
			}
			break
		}
	}
}

func TestInvoicesService(t *testing.T) {
	w, b := withBook(t)
	s, tenant := &service{reads: worldReads{w}}, w.Tenant[:]
	acme, other := w.customer("acme"), w.customer("other")
	issued := w.ok(w.ada, kind.InvoiceIssue, bill(acme, b, 0, 30, 500))
	w.ok(w.ada, kind.InvoiceIssue, bill(other, b, 0, 30, 700))
	w.ok(w.ada, kind.InvoiceIssue, bill(acme, b, 30, 60, 900))
	w.ok(w.ada, kind.InvoiceCredit, kind.CreditNoteBody{Invoice: "INV-000001", Amount: 20, Reason: "late"})
	last := w.ok(w.ada, kind.InvoiceCredit, kind.CreditNoteBody{Invoice: "INV-000001", Amount: 30, Reason: "later"})

	got, err := s.GetInvoice(t.Context(), &cretov1.GetInvoiceRequest{Tenant: tenant, Which: &cretov1.GetInvoiceRequest_Number{Number: "INV-000001"}})
	if err != nil || got.Invoice.Credited != 50 || got.Invoice.SinceIndex != last.Index || got.Read == nil || len(got.Invoice.CreditNotes) != 2 ||
		got.Invoice.CreditNotes[0].Number != "CN-000002" {
		t.Errorf("got %v, %v, want the invoice with its credit notes, the last one first", got, err)
	}
	at := &cretov1.GetInvoiceRequest_Billed{Billed: &cretov1.BilledMoment{Customer: acme[:], TimeNs: day(29).UnixNano()}}
	if got, err = s.GetInvoice(t.Context(), &cretov1.GetInvoiceRequest{Tenant: tenant, Which: at}); err != nil || got.Invoice.Number != "INV-000001" {
		t.Errorf("who bills day 29: got %v, %v, want INV-000001", got, err)
	}
	before := issued.Index - 1
	for name, req := range map[string]*cretov1.GetInvoiceRequest{
		"before it was issued":    {Which: &cretov1.GetInvoiceRequest_Number{Number: "INV-000001"}, Index: &before},
		"a number of nobody":      {Which: &cretov1.GetInvoiceRequest_Number{Number: "INV-7"}},
		"a day that nobody bills": {Which: &cretov1.GetInvoiceRequest_Billed{Billed: &cretov1.BilledMoment{Customer: acme[:], TimeNs: day(90).UnixNano()}}},
		"nothing":                 {},
	} {
		req.Tenant = tenant
		if _, err := s.GetInvoice(t.Context(), req); status.Code(err) != codes.NotFound {
			t.Errorf("%s: got %v, want NotFound", name, err)
		}
	}
	var numbers []string
	for cursor := ""; ; {
		l, err := s.ListInvoices(t.Context(), &cretov1.ListInvoicesRequest{Tenant: tenant, Customer: acme[:], PageSize: 1, Cursor: cursor})
		if err != nil {
			t.Fatal(err)
		}
		for _, i := range l.Invoices {
			numbers = append(numbers, i.Number)
		}
		if cursor = l.NextCursor; cursor == "" {
			break
		}
	}
	if diff := cmp.Diff([]string{"INV-000001", "INV-000003"}, numbers); diff != "" {
		t.Errorf("of one customer (-want +got):\n%s", diff)
	}
}

func TestTermsService(t *testing.T) {
	w := newWorld(t)
	s, tenant := &service{meter: meter.New(), reads: worldReads{w}}, w.Tenant[:]
	sub := w.subscribe("a", ledgertest.Start, nil)
	w.Now = ledgertest.Start.AddDate(0, 1, 0).UnixNano()
	r, err := s.ListFees(t.Context(), &cretov1.ListFeesRequest{Tenant: tenant, Subscription: sub[:], ToNs: Forever})
	if err != nil || len(r.Fees) != 3 || r.Fees[0].Amount != 3100 || r.Fees[0].Days != 31 || len(r.Included) != 1 || r.Read == nil {
		t.Errorf("got %v, %v, want those of January, whatever is to come", r, err)
	}
	who, account, nobody := ledgertest.ID("a"), ledgertest.ID("account of a"), make([]byte, 32)
	p, err := s.ListPayers(t.Context(), &cretov1.ListPayersRequest{Tenant: tenant, EndIndex: 100, Sources: []*cretov1.UsageSource{{Account: account[:]}, {ExternalId: nobody[1:]}}})
	if status.Code(err) != codes.InvalidArgument {
		t.Errorf("a short id: got %v, %v, want InvalidArgument", p, err)
	}
	nobody[0] = 1
	p, err = s.ListPayers(t.Context(), &cretov1.ListPayersRequest{Tenant: tenant, EndIndex: 100, Sources: []*cretov1.UsageSource{{ExternalId: nobody}, {Account: account[:]}}})
	if err != nil || len(p.Payers) != 2 || len(p.Payers[0].Customer) != 0 || !bytes.Equal(p.Payers[1].Customer, who[:]) {
		t.Errorf("got %v, %v, want nobody and the customer", p, err)
	}
}

func TestFundsService(t *testing.T) {
	w := newWorld(t)
	s, tenant, acme := &service{meter: meter.New(), reads: worldReads{w}}, w.Tenant[:], w.customer("acme")
	monthly, plain := wallet("monthly", acme), wallet("plain", acme)
	monthly.Start, monthly.Months = day(30).UnixNano(), 1
	opened := w.ok(w.ada, kind.FundOpen, monthly)
	w.ok(w.ada, kind.FundOpen, plain)
	w.ok(w.ada, kind.FundOpen, wallet("other's", w.customer("other")))
	w.ok(w.ada, kind.FundTopUp, kind.TopUpBody{Fund: plain.ID, Amount: 5, Reason: "why"})

	got, err := s.GetFund(t.Context(), &cretov1.GetFundRequest{Tenant: tenant, Id: plain.ID[:]})
	if err != nil || got.Read == nil || got.Fund.Balance != 105 || len(got.History) != 2 || got.History[0].Note != "why" || got.History[1].Balance != 100 {
		t.Errorf("got %v, %v, want 105 after 100", got, err)
	}
	if _, err := s.GetFund(t.Context(), &cretov1.GetFundRequest{Tenant: tenant, Id: plain.ID[:], Index: &opened.Index}); status.Code(err) != codes.NotFound {
		t.Errorf("before it was opened: got %v, want NotFound", err)
	}
	open := &cretov1.OpenFunds{ToNs: day(89).UnixNano(), Index: &opened.Index}
	l, err := s.ListFunds(t.Context(), &cretov1.ListFundsRequest{Tenant: tenant, Customer: acme[:], Open: open})
	if err != nil || len(l.Funds) != 1 || !slices.Equal(l.Funds[0].RenewalsNs, []int64{day(58).UnixNano(), day(89).UnixNano()}) {
		t.Errorf("got %v, %v, want one that renews on 28 February and 31 March", l, err)
	}
	if _, err := s.ListFunds(t.Context(), &cretov1.ListFundsRequest{Tenant: tenant, Open: open}); status.Code(err) != codes.InvalidArgument {
		t.Errorf("nobody's open funds: got %v, want InvalidArgument", err)
	}
	req, n := &cretov1.ListFundsRequest{Tenant: tenant, Customer: acme[:], PageSize: 1}, 0
	for more := true; more; more = req.Cursor != "" {
		if l, err = s.ListFunds(t.Context(), req); err != nil {
			t.Fatal(err)
		}
		n, req.Cursor = n+len(l.Funds), l.NextCursor
	}
	if n != 2 {
		t.Errorf("got %d funds of the customer, want 2", n)
	}
}
