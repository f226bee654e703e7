package invoiceapi

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// customersPerPass bounds the drafts that are in memory at once.
const customersPerPass = 2000

// batch drafts the invoices of one call.
type batch struct {
	*session
	options       *options
	includeIssued bool
	keepsTaxes    bool // a draft without stored rates gets those of its customer's last invoice
	// emit receives each result, with its invoice if it has one.
	emit func(*cretov1.InvoiceResult, *invoice.Invoice) error
}

// job is the work for one customer.
type job struct {
	customer *kind.CustomerBody
	since    uint64 // leaf of the customer's current version
	name     string
	from, to int64
	preview  bool
	loc      *time.Location
	books    bookVersions

	service  *invoicing.Service
	request  invoicing.DraftRequest
	span     *span
	draft    *invoice.Draft
	reader   *reader
	warnings []*cretov1.InvoiceProblem
}

func (j *job) result() *cretov1.InvoiceResult {
	return &cretov1.InvoiceResult{Customer: j.customer.ID[:], CustomerName: j.name, Currency: j.customer.Currency}
}

// unsealedError means that no checkpoint follows the end of a period yet. An invoice names the
// leaves between two checkpoints, so that an export of the same period reproduces it.
type unsealedError struct{ until int64 }

func (e *unsealedError) Error() string { return "no checkpoint after " + formatTime(e.until) }

// run drafts the invoices of some customers, or of all if there are none. It returns how many
// sources of usage have no payer. It emits nothing before an *unsealedError.
func (b *batch) run(ctx context.Context, customers [][]byte) (nobody int, err error) {
	jobs, err := b.jobs(customers)
	if err != nil {
		return 0, err
	}
	for group := range slices.Chunk(jobs, customersPerPass) {
		if err := b.pass(ctx, group); err != nil {
			return 0, err
		}
	}
	for _, j := range jobs {
		if j.span != nil {
			nobody = max(nobody, j.span.nobody)
		}
	}
	return nobody, nil
}

// jobs returns the customers and their periods, in the order in which they were last changed.
func (b *batch) jobs(ids [][]byte) (jobs []*job, err error) {
	for _, id := range ids {
		c, since, ok := customer.LookupCustomer(b.view, nhi.ID(id), versions.Latest)
		if !ok {
			return nil, problem(invoicing.UnknownName, "customer %s does not exist", nhi.ID(id))
		}
		jobs = append(jobs, &job{customer: c, since: since})
	}
	if len(ids) == 0 {
		versions.Table[kind.CustomerBody](customer.TableCustomer).Each(b.view, func(_ []byte, since uint64, c *kind.CustomerBody) {
			jobs = append(jobs, &job{customer: c, since: since})
		})
	}
	slices.SortFunc(jobs, func(x, y *job) int { return cmp.Compare(x.since, y.since) })
	jobs = slices.CompactFunc(jobs, func(x, y *job) bool { return x.since == y.since })
	// The time of an idle ledger can be behind the clock. A forced checkpoint brings it up to date.
	stamp := b.info.GetTimeNs()
	now := max(stamp, b.Now())
	var latest int64
	for _, j := range jobs {
		zone := cmp.Or(j.customer.Zone, b.tenant.Zone)
		loc, ok := b.Meter.Location(b.view, zone)
		if !ok {
			return nil, problem(invoicing.Invalid, "the system log has no rules for time zone %s", zone)
		}
		j.loc = loc
		if j.from, j.to, j.preview, err = b.options.period(loc, now); err != nil {
			return nil, err
		}
		if latest = max(latest, j.to); j.preview {
			if j.to = stamp + 1; j.from > stamp {
				latest = max(latest, j.from)
			}
		}
	}
	if _, after, err := b.snap.EpochsAround(latest, latest); err != nil || after == 0 && latest != 0 {
		return nil, cmp.Or[error](err, &unsealedError{latest})
	}
	return jobs, nil
}

// pass drafts a group of invoices with one walk over their leaves, and a second for those with
// reversed usage.
func (b *batch) pass(ctx context.Context, group []*job) error {
	var drafting []*job
	for _, j := range group {
		if err := b.report(ctx, j, b.prepare(ctx, j)); err != nil {
			return err
		}
		if j.reader != nil {
			drafting = append(drafting, j)
		}
	}
	for pending := slices.Clone(drafting); len(pending) > 0; {
		readers := make([]*reader, len(pending))
		for i, j := range pending {
			readers[i] = j.reader
		}
		if err := b.walk(ctx, readers); err != nil {
			return err
		}
		pending = slices.DeleteFunc(pending, func(j *job) bool { return j.reader.err != nil || !j.draft.Again() })
	}
	for _, j := range drafting {
		if err := b.report(ctx, j, b.finish(ctx, j)); err != nil {
			return err
		}
		j.draft, j.reader, j.books, j.request = nil, nil, nil, invoicing.DraftRequest{}
	}
	return nil
}

// report emits an invoicing error as the customer's result. Any other error ends the call.
func (b *batch) report(ctx context.Context, j *job, err error) error {
	e, ok := errors.AsType[*invoicing.Error](err)
	if !ok {
		return cmp.Or(err, ctx.Err())
	}
	r := j.result()
	r.Problem = e.Problem()
	return b.emit(r, nil)
}

// prepare sets the job's draft and reader, unless the customer needs no new invoice.
func (b *batch) prepare(ctx context.Context, j *job) error {
	personal, err := names.Fetch(ctx, b.client, b.tenant.ID[:], j.since, nil)
	if err != nil {
		return err
	}
	j.name, j.request = personal.Name, b.options.template
	issued, err := b.issuedIn(ctx, j)
	if err != nil || b.includeIssued && covers(issued, j.from, j.to) {
		return err
	}
	if err := b.setSpan(ctx, j); err != nil {
		return err
	}
	if err := b.checkGap(j, j.span.lost); err != nil {
		return err
	}
	if j.request.Book == nil {
		if done, err := b.setBook(ctx, j, issued); err != nil || done {
			return err
		}
	}
	header, err := b.header(j)
	if err != nil {
		return err
	}
	j.request.Customer, j.request.Details.Preview = &j.customer.ID, j.preview
	log := &indexedLog{s: b.session, span: j.span, header: header, customer: j.customer.ID}
	j.request.Log = log
	j.request.PlaceAccounts = func(t *invoice.Terms) error { return b.placeAccounts(ctx, j.customer.ID, t) }
	j.service = b.newInvoicing(&j.warnings)
	if err := b.reviewPrevious(ctx, j); err != nil {
		return err
	}
	b.missed = j.span.lost
	j.draft, err = j.service.Prepare(ctx, &j.request)
	if e, ok := errors.AsType[*invoicing.Error](err); ok && e.Code == invoicing.AlreadyBilled && b.includeIssued {
		j.warnings = append(j.warnings, e.Problem())
		return b.skip(j)
	}
	if err != nil {
		return err
	}
	if err := b.checkGap(j, b.missed); err != nil {
		return err
	}
	j.stateGap(b.missed)
	if j.reader, err = j.span.reader(j.draft.Terms(), j.draft.Concerns); err != nil {
		return err
	}
	j.reader.visit = func(leaf *verify.Leaf, _, payload []byte) error { return j.draft.Add(leaf, payload) }
	log.reader = j.reader
	return nil
}

func (b *batch) setSpan(ctx context.Context, j *job) (err error) {
	if j.span, err = b.span(ctx, j.from, j.to); err != nil {
		return err
	}
	return b.assign(ctx, j.span)
}

// setBook chooses the stored books for the job. done means that the customer needs no new invoice.
func (b *batch) setBook(ctx context.Context, j *job, issued []*cretov1.Invoice) (done bool, err error) {
	if j.books, err = b.versionsFor(ctx, j.loc); err != nil {
		return false, err
	}
	spans, err := b.chooseBooks(ctx, j)
	if _, ok := errors.AsType[*invoicing.Error](err); ok {
		if active, failed := b.activeBefore(ctx, j, j.to); failed != nil || active {
			return false, cmp.Or(failed, err)
		}
		// An idle customer can still have earlier months to settle.
		var book *cretov1.PriceBook
		if book, err = b.lastBook(ctx, j); book == nil && err == nil {
			j.stateGap(j.span.lost)
			return true, b.skip(j)
		} else if err == nil {
			spans, err = b.issuable(j, []planSpan{{from: j.from, book: book.GetId()}})
		}
	}
	if err != nil {
		return false, err
	}
	// The first book can start later than the month if nothing is left to bill before.
	if start := spans[0].from; start > j.from && !covers(issued, j.from, start) {
		if active, err := b.activeBefore(ctx, j, start); err != nil || active {
			return false, cmp.Or(err, problem(invoicing.NoBook,
				"price book %q takes effect at %s, within the period: make it effective at the period's start, or first issue an interim invoice (invoice make --interim --from %s --to %[2]s)",
				spans[0].version.GetId(), formatTime(start), formatTime(j.from)))
		}
		if j.from = start; b.includeIssued && covers(issued, j.from, j.to) {
			return true, nil
		}
		if err := b.setSpan(ctx, j); err != nil {
			return false, err
		}
	}
	if j.request.Book, j.request.Prices, err = b.loadPrices(spans, j.from); err != nil {
		return false, err
	}
	j.request.Prices, err = b.applyPlans(ctx, j.customer.ID, j.loc, j.request.Book, j.request.Prices, j.from, j.to)
	return false, err
}

// skip reports that the customer has nothing to bill.
func (b *batch) skip(j *job) error {
	r := j.result()
	r.NothingToBill, r.Warnings = true, j.warnings
	return b.emit(r, nil)
}

// activeBefore reports whether the customer has usage, a subscription or a contract between the
// start of the job's period and a time.
func (b *batch) activeBefore(ctx context.Context, j *job, until int64) (bool, error) {
	if j.span.hasUsage(j.span.origins[j.customer.ID], until) {
		return true, nil
	}
	for _, id := range billing.OpenFunds(b.view, j.customer.ID, versions.Latest) {
		if f, _, ok := versions.Table[billing.Fund](billing.TableFund).At(b.view, id[:], versions.Latest); ok && f.Body.Start < until &&
			(f.Body.Scheduled() || f.Unbilled > 0 && until == j.to) {
			return true, nil
		}
	}
	subscriptions, err := b.client.subscriptionsOf(ctx, j.customer.ID)
	return slices.ContainsFunc(subscriptions, func(s *cretov1.Subscription) bool {
		before, _, begun := customer.InForce(b.view, nhi.ID(s.GetId()), versions.Latest, j.from-1)
		return s.GetStartNs() < until && !(begun && before.Standing == customer.Canceled)
	}), err
}

// issuedIn returns the customer's invoices that overlap the job's period, earliest first, and
// emits them if the caller asked for that.
func (b *batch) issuedIn(ctx context.Context, j *job) ([]*cretov1.Invoice, error) {
	all, err := b.client.invoicesOf(ctx, j.customer.ID)
	if err != nil {
		return nil, err
	}
	issued := slices.DeleteFunc(slices.Clone(all), func(i *cretov1.Invoice) bool {
		return i.GetState() == billing.Void.String() || i.GetToNs() <= j.from || i.GetFromNs() >= j.to
	})
	slices.SortFunc(issued, func(x, y *cretov1.Invoice) int { return cmp.Compare(x.GetFromNs(), y.GetFromNs()) })
	if !b.includeIssued {
		return issued, nil
	}
	for _, record := range issued {
		inv, err := b.document(record)
		if err != nil {
			return nil, err
		}
		r := j.result()
		r.Issued, r.AlreadyIssued, r.Warnings = record, true, b.review(ctx, record, inv)
		if err := b.emit(r, inv); err != nil {
			return nil, err
		}
	}
	return issued, nil
}

// covers reports whether sorted invoices bill all of [from, to).
func covers(issued []*cretov1.Invoice, from, to int64) bool {
	for _, i := range issued {
		if i.GetFromNs() <= from {
			from = max(from, i.GetToNs())
		}
	}
	return from >= to
}

// header describes the job's period as an export of it would.
func (b *batch) header(j *job) (*verify.CompletenessHeader, error) {
	h := &verify.CompletenessHeader{Tenant: b.tenant.ID, From: j.from, To: j.to, A: j.span.first, B: j.span.end}
	if j.preview {
		return h, nil
	}
	before, after, err := b.snap.EpochsAround(j.from, j.to)
	if err == nil {
		h.A, err = b.sealedSize(before)
	}
	if err == nil {
		h.B, err = b.sealedSize(after)
	}
	return h, err
}

func (b *batch) finish(ctx context.Context, j *job) error {
	if j.reader.err != nil {
		return problem(invoicing.Invalid, "price the log: %w", j.reader.err)
	}
	inv, err := j.service.Finish(ctx, &j.request, j.draft, j.span.end-j.span.first)
	if err != nil {
		return err
	}
	r := j.result()
	r.Warnings = j.warnings
	r.NothingToBill = len(inv.Items)+len(inv.Unpriced)+len(inv.Terms.Fees)+len(inv.Terms.Restated) == 0 && inv.Terms.Billed == nil && !inv.SettlesFunds()
	if b.keepsTaxes && !r.NothingToBill && !inv.StoredTerms().HasTaxes() {
		if err := b.keepTaxes(ctx, j, inv); err != nil {
			return err
		}
	}
	return b.emit(r, inv)
}
