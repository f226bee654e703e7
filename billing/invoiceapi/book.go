package invoiceapi

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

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
	if s.active != nil {
		return s.active, nil
	}
	req := &cretov1.ListBooksRequest{Tenant: s.tenant.ID[:], PageSize: 1000}
	list, err := paging.All(ctx, cretov1.NewBillingServiceClient(s.client).ListBooks, req, (*cretov1.ListBooksResponse).GetBooks)
	s.active = slices.DeleteFunc(list, func(b *cretov1.PriceBook) bool { return b.ActivatedIndex == nil })
	return s.active, err
}

// versionsFor returns the activated books with their terms for a customer's period. A version that was
// approved before level.CustomerDates keeps its instant.
func (s *session) versionsFor(ctx context.Context, loc *time.Location, from, to int64) (bookVersions, error) {
	active, err := s.activeBooks(ctx)
	if err != nil {
		return nil, err
	}
	upgrade, err := s.finalizedAt()
	list := slices.Clone(active)
	for _, dated := range active {
		was := dated.GetEffectiveNs()
		is := billing.AsDate(was, loc, from, to)
		if is == was || dated.GetActivatedIndex() < upgrade.index {
			continue
		}
		for i, b := range list {
			if b.GetId() != dated.GetId() {
				continue
			}
			list[i] = proto.CloneOf(b)
			if b.GetEffectiveNs() == was {
				list[i].EffectiveNs = is
			}
			if b.UntilNs != nil && b.GetUntilNs() == was {
				list[i].UntilNs = &is
			}
		}
	}
	return list, err
}

type bookVersions []*cretov1.PriceBook

// until returns the version of a book that is in force at the end of a period, or nil.
func (list bookVersions) until(id string, to int64) *cretov1.PriceBook {
	if i := slices.IndexFunc(list, func(b *cretov1.PriceBook) bool { return b.GetId() == id && inForceUntil(b, to) }); i >= 0 {
		return list[i]
	}
	return nil
}

func inForceUntil(b *cretov1.PriceBook, to int64) bool {
	return b.GetEffectiveNs() < to && (b.UntilNs == nil || to <= b.GetUntilNs())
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
	return j.books.until(book.ID, j.to), nil
}

// chooseBook returns the book that is in force at the end of a job's period: the one with the
// requested ID, or else with the ID that the customer's plans name, or else the only one with
// selling prices, or else the only one.
func (b *batch) chooseBook(ctx context.Context, j *job) (*cretov1.PriceBook, error) {
	id := b.options.GetBookId()
	if id == "" {
		ids, err := b.planBooks(ctx, j.customer.ID, j.from, j.to)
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
	for _, book := range j.books {
		if inForceUntil(book, j.to) && (book.GetId() == id || id == "" && book.GetCurrency() == j.customer.Currency) {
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

// planBooks returns the IDs of the books that a customer's plans name in [from, to). Without a
// running plan, it has those of the plans that ended last.
func (s *session) planBooks(ctx context.Context, who nhi.ID, from, to int64) ([]string, error) {
	subscriptions, err := s.client.subscriptionsOf(ctx, who)
	if err != nil {
		return nil, err
	}
	running, ended := make(map[string]bool), make(map[string]bool)
	var last string
	var lastEnd int64
	for _, sub := range subscriptions {
		id := nhi.ID(sub.GetId())
		terms, _, ok := customer.InForce(s.view, id, versions.Latest, to-1)
		if !ok {
			continue
		}
		plan, _, ok := customer.LookupPlan(s.view, terms.Plan, terms.PlanLeaf)
		if !ok || plan.Book == (nhi.Digest{}) {
			continue
		}
		book, _, ok := billing.LookupBook(s.view, plan.Book, versions.Latest)
		switch {
		case !ok && terms.Standing == customer.Canceled && terms.From <= from:
		case !ok:
			return nil, problem(invoicing.NoBook, "plan %s names price book %x, which has not been published", terms.Plan, plan.Book)
		case terms.Standing == customer.Canceled && terms.From <= from:
			if terms.From > lastEnd {
				last, lastEnd = book.ID, terms.From
			}
		case terms.Standing == customer.Canceled:
			ended[book.ID] = true
		default:
			running[book.ID] = true
		}
	}
	if len(running) == 0 {
		running = ended
	}
	if len(running) == 0 && last != "" {
		return []string{last}, nil
	}
	return slices.Sorted(maps.Keys(running)), nil
}
