package invoiceapi

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// screenTimeout is below the time for which a client waits for its event.
const screenTimeout = 8 * time.Second

// Screen refuses to issue an invoice whose amount is wrong because a client applied included units by
// calendar month, missed a subscription change, or billed a guessed price. It has the type of edge.Config.Screen. An invoice that it cannot check is issued, and
// reviewed again whenever it is read.
func (s *service) Screen(ctx context.Context, ev *nhi.Event, addenda []nhi.Addendum) (refusal error) {
	if ev.Kind != kind.InvoiceIssue || len(addenda) == 0 {
		return nil
	}
	body, err := kind.DecodeInvoiceBody(ev.Body)
	if err != nil {
		return err
	}
	record := invoicing.UnnumberedRecord(body)
	inv := invoicing.Unpack(addenda[0].Data, record)
	if inv == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, screenTimeout)
	defer cancel()
	progress, end := s.Scans.Begin(ctx, ev.Tenant, func(uint64, uint64) error { return nil })
	defer end()
	_ = s.withSession(ctx, ev.Tenant[:], progress, func(x *session) error {
		if x.view.Active() < level.Allowances {
			return nil
		}
		if guess := invoicing.CheckNoGuess(inv, nil); guess != nil && !x.isIssued(ctx, body) {
			refusal = fmt.Errorf("%w; add its price to the book, and make the invoice again", guess)
			return nil
		}
		warnings := x.reviewAdjustments(ctx, body, inv)
		src, periods := x.periodsFor(ctx, body, inv)
		if (src.Book != nil && !body.Interim && invoicing.IsStale(src, periods) || x.hasStaleTerms(ctx, body, inv)) && !x.isIssued(ctx, body) {
			refusal = errors.New("a subscription change has altered the fees, trials or included units since the draft was made; make the invoice again")
			return nil
		}
		if inv.Terms.Billed != nil || invoicing.LacksAllowances(src, periods) {
			warnings = append(warnings, x.review(ctx, record, inv)...)
		}
		for _, w := range warnings {
			if fix, ok := fixes[invoicing.ErrorOf(w).Code]; ok && !x.isIssued(ctx, body) {
				refusal = fmt.Errorf("%s; %s", w.GetMessage(), fix)
			}
		}
		return nil
	})
	return refusal
}

// fixes has the warnings for which Screen refuses an invoice, and what to do about each.
var fixes = map[invoicing.Code]string{
	invoicing.WrongIncluded:   "upgrade the CLI, and make the invoice again with the same options",
	invoicing.UnsettledChange: "make the invoice again with `invoice run`, or with `invoice make` without --log",
}

// reviewAdjustments warns if a draft that a client may have made has wrong adjustments, or lacks
// one for a subscription change.
func (s *session) reviewAdjustments(ctx context.Context, body *kind.InvoiceBody, inv *invoice.Invoice) (warnings []*cretov1.InvoiceProblem) {
	subscriptions, _ := s.subscriptionIDs(ctx, body.Customer)
	header, _, err := invoicing.Inputs(inv)
	if err != nil || len(subscriptions) == 0 {
		return nil
	}
	byCalendar := !invoicing.StatesPeriods(inv) && slices.ContainsFunc(inv.Terms.Fees, func(f invoice.Fee) bool { return f.Adjusts != nil })
	changed := slices.ContainsFunc(subscriptions, func(id nhi.ID) bool {
		last, since, ok := customer.InForce(s.view, id, versions.Latest, billing.Forever)
		_, _, older := customer.InForce(s.view, id, since-1, billing.Forever)
		backdated := ok && (last.Start < body.From || last.Start < header.To && since >= header.B)
		return (older || backdated) && since >= header.A
	})
	if byCalendar || changed {
		req := s.withHistory(ctx, invoicing.DraftRequest{Log: &indexedLog{header: header}})
		_ = s.newInvoicing(&warnings).ReviewAdjustments(ctx, req, inv) // see Screen for a failure
	}
	return warnings
}

// hasStaleTerms reports whether a subscription was changed after a draft's period, and the draft lacks
// what that does to its fees, its trials or its included units by calendar month.
func (s *session) hasStaleTerms(ctx context.Context, body *kind.InvoiceBody, inv *invoice.Invoice) (stale bool) {
	subscriptions, _ := s.subscriptionIDs(ctx, body.Customer)
	if slices.ContainsFunc(subscriptions, func(id nhi.ID) bool {
		_, since, _ := customer.InForce(s.view, id, versions.Latest, billing.Forever)
		return since >= inv.Log.End
	}) {
		stale, _ = s.newInvoicing(new([]*cretov1.InvoiceProblem)).HasStaleFees(ctx, inv) // see Screen for a failure
		stale = stale || slices.ContainsFunc(inv.Terms.Usage, func(source invoice.Source) bool { return s.hasStaleTrial(body, inv, source) })
	}
	return stale
}

// hasStaleTrial reports whether a source's usage would now be free for another part of an invoice's
// time. The invoice does not say which subscription applies, so any that the source had can match.
func (s *session) hasStaleTrial(body *kind.InvoiceBody, inv *invoice.Invoice, source invoice.Source) (stale bool) {
	origin, err := source.Origin()
	if err != nil || inv.Log.End == 0 {
		return false
	}
	clip := func(t billing.Trial) billing.Trial {
		if t.Start, t.End = max(t.Start, body.From), min(t.End, body.To); t.Start >= t.End {
			return billing.Trial{}
		}
		return t
	}
	start, until := source.TrialTime()
	stated := clip(billing.Trial{Start: start, End: until})
	for end := cmp.Or(source.End, inv.Log.End); end > max(source.First, inv.Log.First, 1); {
		who, free := billing.PayerFor(s.view, billing.Source{Account: origin.Account, External: origin.External, Lease: origin.Lease, Last: end - 1}, inv.Log.End-1)
		if who.Customer == body.Customer {
			if stale = clip(free) != stated; !stale {
				break
			}
		}
		end = min(who.Since, end-1)
	}
	return stale
}

// periodsFor returns an invoice with its book, and the subscription's periods in its time. Without
// the book there are no periods. A month's run issues thousands of invoices, so it reads neither
// their usage nor a whole table.
func (s *session) periodsFor(ctx context.Context, body *kind.InvoiceBody, inv *invoice.Invoice) (src invoicing.Source, periods []invoice.Allowance) {
	subscriptions, err := s.subscriptionIDs(ctx, body.Customer)
	payer, _, known := customer.LookupCustomer(s.view, body.Customer, versions.Latest)
	if err != nil || !known || len(subscriptions) == 0 {
		return src, nil
	}
	loc, ok := s.Meter.Location(s.view, cmp.Or(payer.Zone, s.tenant.Zone))
	book, err := s.book(body.Book)
	if !ok || err != nil {
		return src, nil
	}
	header, _, err := invoicing.Inputs(inv)
	if err != nil {
		return src, nil
	}
	for _, a := range billing.AllowancesOf(s.view, loc, subscriptions, header.From, header.To) {
		periods = append(periods, invoicing.AllowanceTerm(a))
	}
	return invoicing.Source{Invoice: inv, Book: book}, periods
}

// isIssued keeps a repeated event from being refused after its first attempt was committed.
func (s *session) isIssued(ctx context.Context, body *kind.InvoiceBody) bool {
	r, _ := cretov1.NewBillingServiceClient(s.client).GetInvoice(ctx, &cretov1.GetInvoiceRequest{
		Tenant: s.tenant.ID[:], Which: &cretov1.GetInvoiceRequest_Billed{Billed: &cretov1.BilledMoment{Customer: body.Customer[:], TimeNs: body.From}},
	})
	return bytes.Equal(r.GetInvoice().GetSha256(), body.SHA256[:])
}

// subscriptionIndex has a tenant's subscriptions by customer, until another one is set.
type subscriptionIndex struct {
	tenant     nhi.ID
	lastSet    uint64 // index of that event
	byCustomer map[nhi.ID][]nhi.ID
}

// subscriptionIDs returns a customer's subscriptions. The table has no index by customer.
func (s *session) subscriptionIDs(ctx context.Context, who nhi.ID) ([]nhi.ID, error) {
	index := &subscriptionIndex{tenant: s.tenant.ID, byCustomer: make(map[nhi.ID][]nhi.ID)}
	last, err := s.snap.List(s.tenant.Slot, ledger.Query{Kind: kind.SubscriptionSet, NewestFirst: true, Limit: 1})
	if err != nil {
		return nil, err
	}
	if len(last.Events) > 0 {
		index.lastSet = last.Events[0].Index
	}
	if old := s.subscriptions.Load(); old != nil && old.tenant == index.tenant && old.lastSet == index.lastSet {
		return old.byCustomer[who], nil
	}
	if _, err := s.client.subscriptionsOf(ctx, who); err != nil {
		return nil, err
	}
	for payer, list := range s.client.subscriptions {
		for _, sub := range list {
			index.byCustomer[payer] = append(index.byCustomer[payer], nhi.ID(sub.GetId()))
		}
	}
	s.subscriptions.Store(index)
	return index.byCustomer[who], nil
}
