package invoiceapi

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/meter/customer"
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

// activeBooks lists the books that were activated, whenever they apply.
func (s *session) activeBooks(ctx context.Context) ([]*cretov1.PriceBook, error) {
	req := &cretov1.ListBooksRequest{Tenant: s.tenant.ID[:], PageSize: 1000}
	list, err := paging.All(ctx, cretov1.NewBillingServiceClient(s.client).ListBooks, req, (*cretov1.ListBooksResponse).GetBooks)
	return slices.DeleteFunc(list, func(b *cretov1.PriceBook) bool { return b.ActivatedIndex == nil }), err
}

// chooseBook returns the book that is in force at the end of a job's period: the one with the
// requested ID, or else with the ID that the customer's plans name, or else the only one with
// selling prices, or else the only one.
func (b *batch) chooseBook(ctx context.Context, j *job) (*cretov1.PriceBook, error) {
	id := b.options.GetBookId()
	if id == "" {
		ids, err := b.planBooks(ctx, j)
		if err != nil {
			return nil, err
		}
		if len(ids) > 1 {
			return nil, problem(invoicing.NoBook, "the customer's plans name several price books (%s): choose one", strings.Join(ids, ", "))
		}
		id = strings.Join(ids, "")
	}
	var found []*cretov1.PriceBook
	var ids []string
	for _, book := range b.active {
		inForce := book.GetEffectiveNs() < j.to && (book.UntilNs == nil || j.to <= book.GetUntilNs())
		if inForce && (book.GetId() == id || id == "" && book.GetCurrency() == j.customer.Currency) {
			found, ids = append(found, book), append(ids, book.GetId())
		}
	}
	if sales := slices.DeleteFunc(slices.Clone(found), func(b *cretov1.PriceBook) bool { return !b.GetSales() }); len(sales) == 1 {
		found = sales
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		slices.Sort(ids)
		return nil, problem(invoicing.NoBook, "several price books in %s are active (%s), and no plan of the customer names one: choose one", j.customer.Currency, strings.Join(ids, ", "))
	case id != "":
		return nil, problem(invoicing.NoBook, "no approved version of price book %q is effective before %s", id, formatTime(j.to))
	}
	return nil, problem(invoicing.NoBook, "no approved price book in %s is effective before %s", j.customer.Currency, formatTime(j.to))
}

// planBooks returns the IDs of the books that the customer's plans name in a job's period.
func (b *batch) planBooks(ctx context.Context, j *job) ([]string, error) {
	subscriptions, err := b.client.subscriptionsOf(ctx, j.customer.ID)
	if err != nil {
		return nil, err
	}
	running, ended := make(map[string]bool), make(map[string]bool)
	for _, sub := range subscriptions {
		id := nhi.ID(sub.GetId())
		terms, _, ok := customer.InForce(b.view, id, versions.Latest, j.to-1)
		if !ok || terms.Standing == customer.Canceled && terms.From <= j.from {
			continue
		}
		plan, _, ok := customer.LookupPlan(b.view, terms.Plan, terms.PlanLeaf)
		if !ok || plan.Book == (nhi.Digest{}) {
			continue
		}
		book, _, ok := billing.LookupBook(b.view, plan.Book, versions.Latest)
		switch {
		case !ok:
			return nil, problem(invoicing.NoBook, "plan %s names price book %x, which has not been published", terms.Plan, plan.Book)
		case terms.Standing == customer.Canceled:
			ended[book.ID] = true
		default:
			running[book.ID] = true
		}
	}
	if len(running) == 0 {
		running = ended
	}
	return slices.Sorted(maps.Keys(running)), nil
}
