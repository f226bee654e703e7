package invoiceapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// ListCorrections restates a customer's earlier months for a new invoice.
func (s *service) ListCorrections(ctx context.Context, req *cretov1.ListCorrectionsRequest) (*cretov1.ListCorrectionsResponse, error) {
	progress, end := s.Scans.Begin(ctx, nhi.ID(req.GetTenant()), func(uint64, uint64) error { return nil })
	defer end()
	res := new(cretov1.ListCorrectionsResponse)
	err := s.withSession(ctx, req.GetTenant(), progress, func(x *session) error { return x.listCorrections(ctx, req, res) })
	return res, toStatus(err)
}

// restater works out what one new invoice takes from its customer's earlier months.
type restater struct {
	*allowances // with all that is known
	req         *cretov1.ListCorrectionsRequest
	own         stretch // that the new invoice bills
	upgrade     moment  // see finalizedAt
	void        []*cretov1.Invoice
	docs        map[string]*invoice.Invoice // by number; nil if none is stored
	increases   []increase
	warnings    []*cretov1.InvoiceProblem

	assumeActive bool // the customer will get a new invoice
}

func (s *session) listCorrections(ctx context.Context, req *cretov1.ListCorrectionsRequest, res *cretov1.ListCorrectionsResponse) error {
	res.Read, res.SettlesChanges = s.info, true
	a, err := s.newAllowances(ctx, nhi.ID(req.GetCustomer()))
	if err != nil {
		return err
	}
	a.reversedUntil = math.MaxInt64
	r := &restater{allowances: a, req: req, own: stretch{period: req.GetFromNs(), from: req.GetFromNs(), to: req.GetToNs()}, docs: make(map[string]*invoice.Invoice)}
	if req.PeriodFromNs != nil {
		r.own.period = min(req.GetPeriodFromNs(), r.own.from)
	}
	earlier, err := r.earlier(ctx)
	if e, ok := errors.AsType[*invoicing.Error](err); ok {
		res.Problem = e.Problem()
		return nil
	}
	if err != nil {
		return err
	}
	text, err := json.Marshal(earlier)
	res.Terms, res.Warnings = string(text), r.warnings
	return err
}

func (r *restater) warn(code invoicing.Code, format string, args ...any) {
	r.warnings = append(r.warnings, (&invoicing.Error{Code: code, Err: fmt.Errorf(format, args...)}).Problem())
}

func (r *restater) earlier(ctx context.Context) (_ *invoicing.Earlier, err error) {
	out := &invoicing.Earlier{Known: r.info.GetTreeSize(), Terms: customer.LookupTerms(r.view, r.customer, versions.Latest)}
	if r.upgrade, err = r.finalizedAt(); err != nil {
		return nil, err
	}
	if r.view.Active() >= level.TrialEnds {
		out.Finalized = &r.upgrade.index
	}
	if r.view.Active() >= level.UsageTime {
		r.ownTimeSince = &r.upgrade.index
	}
	if out.Reversed, err = r.reversedAfter(ctx, &r.own); err != nil {
		return nil, err
	}
	if out.Allowances, out.Billed, err = r.ofLog(ctx, r.own.period, r.own.from, r.own.to); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(r.issued, func(i *cretov1.Invoice) bool { return r.own.overlaps(i.GetFromNs(), i.GetToNs()) }) {
		return out, nil // the ledger refuses this invoice
	}
	all, err := r.client.invoicesOf(ctx, r.customer)
	if err != nil {
		return nil, err
	}
	r.void = slices.DeleteFunc(slices.Clone(all), func(i *cretov1.Invoice) bool { return slices.Contains(r.issued, i) })
	return out, r.restate(ctx, out)
}

// reversedAfter returns the customer's leaves before the end of a stretch whose reversals its
// computation would miss: those after it, or after the part that was billed before it.
func (r *restater) reversedAfter(ctx context.Context, x *stretch) (targets []uint64, err error) {
	since := x.to
	if x.continues() {
		since = x.from
	}
	list, err := r.reversalsOf(ctx, r.customer, func(t *takeBack) bool { return t.time >= since })
	for _, t := range list {
		if t.used < x.to {
			targets = append(targets, t.target)
		}
	}
	slices.Sort(targets)
	return slices.Compact(targets), err
}

// doc returns the document of one of the customer's invoices, or nil if none is stored.
func (r *restater) doc(record *cretov1.Invoice) (doc *invoice.Invoice, err error) {
	doc, read := r.docs[record.GetNumber()]
	if !read {
		doc, err = r.document(record)
		r.rebase(record, doc)
		r.docs[record.GetNumber()] = doc
	}
	return doc, err
}
