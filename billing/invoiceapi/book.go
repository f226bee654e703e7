package invoiceapi

import (
	"cmp"
	"context"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// book returns a stored price book.
func (s *session) book(hash nhi.Digest) (*price.Book, error) {
	if b := s.books[hash]; b != nil {
		return b, nil
	}
	text, ok := billing.BookText(s.view, hash)
	if !ok {
		return nil, invoicing.NotStored(hash)
	}
	b, err := s.parsed.parse(text)
	if err != nil {
		return nil, problem(invoicing.NoBook, "stored book %x: %w", hash, err)
	}
	s.books[hash] = b
	return b, nil
}

// activeBooks lists the books that were activated, in the order in which they replace each other.
func (s *session) activeBooks(ctx context.Context) ([]*cretov1.PriceBook, error) {
	if s.active != nil {
		return s.active, nil
	}
	req := &cretov1.ListBooksRequest{Tenant: s.tenant.ID[:], PageSize: 1000}
	list, err := paging.All(ctx, cretov1.NewBillingServiceClient(s.client).ListBooks, req, (*cretov1.ListBooksResponse).GetBooks)
	s.active = slices.DeleteFunc(list, func(b *cretov1.PriceBook) bool { return b.ActivatedIndex == nil })
	slices.SortFunc(s.active, func(a, b *cretov1.PriceBook) int {
		return cmp.Or(cmp.Compare(a.GetEffectiveNs(), b.GetEffectiveNs()), cmp.Compare(a.GetActivatedIndex(), b.GetActivatedIndex()))
	})
	return s.active, err
}

// bookVersion is an activated book, with its start for one customer.
type bookVersion struct {
	*cretov1.PriceBook
	start int64
}

// bookVersions are in the order in which they replace each other.
type bookVersions []bookVersion

// versionsFor returns the activated books for a customer's zone. A version that was approved before
// level.CustomerDates keeps its instant.
func (s *session) versionsFor(ctx context.Context, loc *time.Location) (list bookVersions, err error) {
	active, err := s.activeBooks(ctx)
	if err != nil {
		return nil, err
	}
	upgrade, err := s.finalizedAt()
	for _, b := range active {
		v := bookVersion{b, b.GetEffectiveNs()}
		if b.GetActivatedIndex() >= upgrade.index {
			v.start = billing.AsDate(v.start, loc)
		}
		list = append(list, v)
	}
	return list, err
}

// at returns the version of a book that is in force at a time, or nil.
func (list bookVersions) at(id string, at int64) *cretov1.PriceBook {
	for _, v := range slices.Backward(list) {
		if v.GetId() == id && v.start <= at {
			return v.PriceBook
		}
	}
	return nil
}

// versionSpan is a time with one version. It ends where a later one begins.
type versionSpan struct {
	from    int64
	version *cretov1.PriceBook
	account nhi.ID // see planSpan
}

// divide returns the versions of some books until a time. It leaves out the time before the first of them
// takes effect.
func (list bookVersions) divide(books []planSpan, to int64) (spans []versionSpan, err error) {
	var cuts []int64
	for _, x := range books {
		cuts = append(cuts, x.from)
		for _, v := range list {
			if v.GetId() == x.book && x.from < v.start && v.start < to {
				cuts = append(cuts, v.start)
			}
		}
	}
	var last []versionSpan
	for _, at := range slices.Compact(slices.Sorted(slices.Values(cuts))) {
		var now []versionSpan
		plans := running(books, at)
		for _, x := range plans {
			v := list.at(x.book, at)
			if v == nil && (len(spans) > 0 || len(plans) > 1) {
				return nil, problem(invoicing.NoBook, "no approved version of price book %q is effective at %s, when the customer's plan starts to use it", x.book, formatTime(at))
			} else if v != nil {
				now = append(now, versionSpan{at, v, x.account})
			}
		}
		if !slices.EqualFunc(last, now, func(a, b versionSpan) bool { return a.version == b.version && a.account == b.account }) {
			spans, last = append(spans, now...), now
		}
	}
	if len(spans) == 0 {
		return nil, problem(invoicing.NoBook, "no approved version of price book %q is effective before %s", books[len(books)-1].book, formatTime(to))
	}
	return spans, nil
}

// running returns the spans that have a time.
func running(spans []planSpan, at int64) (list []planSpan) {
	for _, x := range spans {
		if x.from > at {
			break
		}
		if len(list) > 0 && x.from > list[0].from {
			list = nil
		}
		list = append(list, x)
	}
	return list
}

// defaultBook returns the ID of the only book in a currency with selling prices at a time, or else of
// the only one.
func (list bookVersions) defaultBook(currency string, to int64) (string, error) {
	var all, sales []string
	for _, v := range list {
		if v.GetCurrency() == currency && list.at(v.GetId(), to-1) == v.PriceBook {
			if all = append(all, v.GetId()); v.GetSales() {
				sales = append(sales, v.GetId())
			}
		}
	}
	switch slices.Sort(all); {
	case len(sales) == 1:
		return sales[0], nil
	case len(all) == 1:
		return all[0], nil
	case len(all) > 1:
		return "", problem(invoicing.NoBook, "several price books in %s are active (%s), and no plan of the customer names one: choose one", currency, strings.Join(all, ", "))
	}
	return "", problem(invoicing.NoBook, "no approved price book in %s is effective before %s", currency, formatTime(to))
}

// loadPrices returns the last book of some spans, and their form in an invoice if there are several. The
// first of them applies from the start of the log.
func (s *session) loadPrices(spans []versionSpan, start int64) (last *price.Book, prices []invoice.Pricing, err error) {
	for _, x := range spans {
		if last, err = s.book(nhi.Digest(x.version.GetSha256())); err != nil {
			return nil, nil, err
		}
		ref := invoice.BookRef{ID: last.ID, SHA256: hex.EncodeToString(x.version.GetSha256()), Approval: last.Approval}
		p := invoice.Pricing{From: time.Unix(0, x.from).UTC(), Book: ref, Content: last}
		if x.from == spans[0].from {
			p.From = time.Unix(0, start).UTC()
		}
		if !x.account.IsZero() {
			p.Account = x.account.String()
		}
		prices = append(prices, p)
	}
	if len(prices) == 1 {
		return last, nil, nil
	}
	return last, prices, nil
}

// bookOf returns a stored price book that an invoice names.
func (s *session) bookOf(ref invoice.BookRef) (*price.Book, error) {
	hash, err := invoicing.BookHash(ref)
	if err != nil {
		return nil, err
	}
	return s.book(hash)
}

// lastBook returns the current version of the book of the customer's last invoice, or nil.
func (b *batch) lastBook(ctx context.Context, j *job) (*cretov1.PriceBook, error) {
	all, err := b.client.invoicesOf(ctx, j.customer.ID)
	if err != nil || len(all) == 0 {
		return nil, err
	}
	last := slices.MaxFunc(all, func(x, y *cretov1.Invoice) int { return cmp.Compare(x.GetIssuedIndex(), y.GetIssuedIndex()) })
	book, _, ok := billing.LookupBook(b.view, nhi.Digest(last.GetBook()), versions.Latest)
	if !ok {
		return nil, nil
	}
	return j.books.at(book.ID, j.to-1), nil
}

// chooseBooks returns the versions for a job's period: of the requested book, or else of the customer's plans.
func (b *batch) chooseBooks(ctx context.Context, j *job) (_ []versionSpan, err error) {
	books := []planSpan{{from: j.from, book: b.options.GetBookId()}}
	if books[0].book == "" {
		byDefault := func() (string, error) { return j.books.defaultBook(j.customer.Currency, j.to) }
		if books, err = b.planBooks(ctx, j.customer.ID, j.from, j.to, j.books, byDefault); err != nil {
			return nil, err
		}
	}
	return b.issuable(j, books)
}

// issuable returns the versions of some books that the ledger accepts for a job's invoice.
func (b *batch) issuable(j *job, books []planSpan) ([]versionSpan, error) {
	if b.view.Active() >= level.UsagePrices {
		return j.books.divide(books, j.to)
	}
	// Below that level, the ledger accepts only one version for an invoice.
	last := books[len(books)-1]
	if slices.ContainsFunc(running(books, j.to), func(x planSpan) bool { return x.book != last.book }) {
		return nil, problem(invoicing.NoBook, "the customer's plans name several price books, which needs feature level 9: finalize the upgrade, or choose one")
	}
	spans, err := j.books.divide([]planSpan{{from: j.from, book: last.book}}, j.to)
	return spans[max(0, len(spans)-1):], err
}
