package invoicing

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// maxSources is how many sources of usage the ledger is asked about at once.
const maxSources = 1000

// fetchTerms asks the ledger what a customer pays for in a log's period. The log is read once more for it: only it says whose usage there is.
func (s *Service) fetchTerms(ctx context.Context, req *DraftRequest, meters []aggregate.Meter) (*invoice.Terms, error) {
	customer, book := *req.Customer, req.Book
	h := req.Log.Header()
	used, err := SourcesOf(ctx, req.Log, req.allCharges(), meters)
	if err != nil {
		return nil, err
	}
	t := &invoice.Terms{Customer: customer.String(), Usage: []invoice.Source{}, Interim: req.Interim, Prices: req.Prices}
	return t, s.call(ctx, func(ctx context.Context, cl Client) error {
		r, err := cretov1.NewCustomerServiceClient(cl).GetCustomer(ctx, &cretov1.GetCustomerRequest{Tenant: h.Tenant[:], Id: customer[:]})
		if err != nil {
			return err
		}
		if c := r.GetCustomer().GetCurrency(); c != book.Currency {
			return newError(Invalid, "the customer is billed in %s, but the price book is in %s", c, book.Currency)
		}
		if req.Details.Buyer == "" {
			p, err := names.Fetch(ctx, cl, h.Tenant[:], r.GetCustomer().GetSinceIndex(), nil)
			// The buyer stays empty if the data is pruned or the caller may not read it.
			if c := status.Code(err); err != nil && c != codes.PermissionDenied && c != codes.NotFound && c != codes.OutOfRange {
				return err
			}
			req.Details.Buyer = p.Buyer()
		}
		nobody, err := addSources(ctx, cl, h.Tenant, customer, used, t)
		if err != nil {
			return err
		}
		if nobody > 0 {
			s.warn(NoPayer, "%w", NoPayerWarning(nobody))
		}
		loc, err := BillingZone(ctx, cl, h.Tenant, r.GetCustomer().GetZone())
		if err != nil {
			return err
		}
		if err := s.checkMonth(req, time.Unix(0, cmp.Or(h.From, used.Began, h.To)).In(loc), time.Unix(0, h.To)); err != nil {
			return err
		}
		issued, err := listInvoices(ctx, cl, h.Tenant, customer)
		if err != nil {
			return err
		}
		last, err := billedUntil(issued, h.From, h.To, loc)
		if err != nil {
			return err
		}
		until := last.GetToNs()
		if last != nil {
			t.Billed = &invoice.Billed{From: rfc3339(h.From), To: rfc3339(until), Interim: last.GetInterim()}
		}
		earlier, err := s.fetchEarlier(ctx, cl, req, cmp.Or(until, h.From))
		if err != nil {
			return err
		}
		t.Known, t.Finalized, t.Without, t.Restated, t.Shifts = earlier.Known, earlier.Finalized, earlier.Reversed, earlier.Restated, earlier.Shifts
		t.Stored = invoice.ResolveTerms(earlier.Terms, book.Currency, h.From, cmp.Or(until, h.From), h.To)
		if t.Finalized != nil {
			t.EventTime = invoice.NewEventTime(*t.Finalized, h.From, h.To, used.Arrived)
		}
		if t.Funds, err = OpenFunds(ctx, cl, h.Tenant, customer, h.To); err != nil {
			return err
		}
		if err := s.addFees(ctx, cl, h, customer, until, book, book.Currency, t); err != nil {
			return err
		}
		return StateAllowances(t, book, meters, earlier.Allowances, earlier.Billed, h.From, until, h.To)
	})
}

// SourcesOf returns where the usage of a log comes from.
func SourcesOf(ctx context.Context, log Log, book *price.Book, meters []aggregate.Meter) (*invoice.Sources, error) {
	draft, err := newDraft(book, meters, nil)
	if err != nil {
		return nil, err
	}
	indexed, ok := log.(IndexedLog)
	if !ok {
		used := draft.Sources()
		_, err := log.Verify(ctx, used.Add)
		return used, err
	}
	var carry *invoice.Carry
	if invoice.Recurring(book, meters) {
		if carry, err = invoice.NewCarry(book, meters, nil, time.Unix(0, log.Header().From)); err != nil {
			return nil, newError(Invalid, "%w", err)
		}
	}
	return indexed.Sources(ctx, draft, carry)
}

// NoPayerWarning reports that n sources of usage belong to no customer.
func NoPayerWarning(n int) *Error {
	if n == 1 {
		return newError(NoPayer, "no customer pays for the usage of 1 account, external ID or lease")
	}
	return newError(NoPayer, "no customer pays for the usage of %d accounts, external IDs or leases", n)
}

// addSources keeps the sources that the customer pays for, and counts those that nobody does.
func addSources(ctx context.Context, cl Client, tenant, customer nhi.ID, used *invoice.Sources, t *invoice.Terms) (nobody int, err error) {
	err = EachPayer(ctx, cl, tenant, used, func(_ invoice.Origin, s invoice.Source, payer nhi.ID) {
		if payer == customer {
			t.Usage = append(t.Usage, s)
		} else if payer.IsZero() && s.End == 0 {
			nobody++
		}
	})
	return nobody, err
}

// EachPayer calls fn with the customer who pays for each source, or a zero ID if nobody does. A
// source that changed hands is reported once for each payer, the latest first.
func EachPayer(ctx context.Context, cl Client, tenant nhi.ID, used *invoice.Sources, fn func(invoice.Origin, invoice.Source, nhi.ID)) error {
	ends := make(map[invoice.Origin]uint64) // from where on it is known who pays
	question := func(o invoice.Origin) *cretov1.UsageSource {
		last := cmp.Or(ends[o], used.Last[o]+1) - 1
		switch {
		case o.External != nhi.Digest{}:
			return &cretov1.UsageSource{ExternalId: o.External[:], LastIndex: last}
		case o.Lease != 0:
			return &cretov1.UsageSource{LeaseId: o.Lease, LastIndex: last}
		}
		return &cretov1.UsageSource{Account: o.Account[:], LastIndex: last}
	}
	for from := slices.SortedFunc(maps.Keys(used.Last), invoice.Origin.Compare); len(from) > 0; {
		these := from[:min(len(from), maxSources)]
		some := mapSlice(these, question)
		from = from[len(these):]
		r, err := cretov1.NewBillingServiceClient(cl).ListPayers(ctx, &cretov1.ListPayersRequest{Tenant: tenant[:], EndIndex: used.End, Sources: some})
		if err != nil {
			return err
		}
		if len(r.GetPayers()) != len(some) {
			return errors.New("the server returned an incomplete list of payers")
		}
		for i, p := range r.GetPayers() {
			o, s := these[i], invoice.SourceOf(these[i])
			if p.GetSinceIndex() > some[i].GetLastIndex() {
				return errors.New("the server returned a payer outside the requested range")
			}
			if s.End = ends[o]; p.GetSinceIndex() > used.First[o] {
				s.First, ends[o], from = p.GetSinceIndex(), p.GetSinceIndex(), append(from, o)
			}
			s.At = idString(p.GetAccount())
			if p.GetFromNs() != 0 {
				s.Trial, s.From = rfc3339(p.GetTrialNs()), rfc3339(p.GetFromNs())
			}
			var payer nhi.ID
			copy(payer[:], p.GetCustomer())
			fn(o, s, payer)
		}
	}
	return nil
}

// refundSuffix ends the name of a fee that is refunded.
const refundSuffix = ", unused days"

// feeText returns the name of a plan's fee on an invoice, and its price for a whole period.
func feeText(name string, amount uint64, refund bool, currency string) (line, whole string) {
	if refund {
		return name + refundSuffix, "-" + FormatMoney(amount, currency)
	}
	return name, FormatMoney(amount, currency)
}

// AddFees adds to terms what a customer's subscriptions cost and include in a log. until is the end of
// t.Billed, or 0.
func AddFees(ctx context.Context, cl grpc.ClientConnInterface, h *verify.CompletenessHeader, customer nhi.ID, until int64, currency string, t *invoice.Terms) error {
	return New(Config{}).addFees(ctx, cl, h, customer, until, nil, currency, t)
}

// addFees adds what the customer's subscriptions cost, and what they include. If earlier invoices have billed the log's time until some moment,
// only the fees since then are due, and what was included until then is noted.
func (s *Service) addFees(ctx context.Context, cl grpc.ClientConnInterface, h *verify.CompletenessHeader, customer nhi.ID, until int64, book *price.Book, currency string, t *invoice.Terms) error {
	var included, before invoice.Allowances
	ask := func(subscription []byte, from, to int64) (*cretov1.ListFeesResponse, error) {
		return cretov1.NewBillingServiceClient(cl).ListFees(ctx, &cretov1.ListFeesRequest{Tenant: h.Tenant[:], Subscription: subscription, FromNs: from, ToNs: to})
	}
	req := &cretov1.ListSubscriptionsRequest{Tenant: h.Tenant[:], Customer: customer[:]}
	for sub, err := range paging.Items(ctx, cretov1.NewCustomerServiceClient(cl).ListSubscriptions, req, (*cretov1.ListSubscriptionsResponse).GetSubscriptions) {
		if err != nil {
			return err
		}
		r, err := ask(sub.GetId(), h.From, h.To)
		if err != nil {
			return err
		}
		t.Subscribed = t.Subscribed || len(r.GetBook()) > 0
		if b := r.GetBook(); len(b) > 0 && book != nil && len(t.Prices) == 0 && !isVersionOf(ctx, cl, h.Tenant, b, book) {
			s.warn(Notice, "plan %s uses a different price book, %x", sub.GetPlan(), b)
		}
		for _, q := range r.GetIncluded() {
			included.Add(q.GetMeter(), q.GetN())
		}
		if until != 0 {
			was, err := ask(sub.GetId(), h.From, until)
			if err != nil {
				return err
			}
			t.Billed.Subscribed = t.Billed.Subscribed || len(was.GetBook()) > 0
			for _, q := range was.GetIncluded() {
				before.Add(q.GetMeter(), q.GetN())
			}
			if r, err = ask(sub.GetId(), until, h.To); err != nil {
				return err
			}
		}
		for _, f := range r.GetFees() {
			name, whole := feeText(f.GetName(), f.GetAmount(), f.GetRefund(), currency)
			t.Fees = append(t.Fees, invoice.Fee{
				Subscription: idString(sub.GetId()), Plan: f.GetPlan(), Name: name, Price: whole, Days: int(f.GetDays()), Of: int(f.GetOfDays()),
				From: rfc3339(f.GetFromNs()), To: rfc3339(f.GetToNs()),
			})
		}
	}
	t.Included = included.List()
	if until != 0 {
		t.Billed.Included = before.List()
	}
	return nil
}

// isVersionOf reports whether a hash is that of a version of a book. A plan follows later versions.
func isVersionOf(ctx context.Context, cl grpc.ClientConnInterface, tenant nhi.ID, hash []byte, book *price.Book) bool {
	r, err := cretov1.NewBillingServiceClient(cl).GetBook(ctx, &cretov1.GetBookRequest{Tenant: tenant[:], Sha256: hash})
	if err != nil { // it need not be published
		own := book.Hash()
		return slices.Equal(hash, own[:])
	}
	return r.GetBook().GetId() == book.ID
}
