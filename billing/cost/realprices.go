package cost

import (
	"crypto/sha256"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// A version of a book estimates the price of a model that it does not list. The first later version
// that lists the model replaces that estimate in every query, so nobody has to backdate a price.

const (
	// RealPriceWindow is how long after a version's end a real price still corrects it. It bounds the
	// books that a query reads.
	RealPriceWindow = 90 * 24 * time.Hour
	maxCachedPairs  = 1 << 14
)

// realPrices are the models that one version lists, and an earlier one estimates.
type realPrices struct {
	from   nhi.Digest // the later version
	models []price.Model
}

// successors returns the versions that can correct the first of terms, which are in time order.
func successors(terms []billing.BookTerm) (later []billing.BookTerm) {
	first := terms[0]
	for _, t := range terms[1:] {
		if t.ID == first.ID && t.Currency == first.Currency && t.Stored && t.From-first.Until <= int64(RealPriceWindow) {
			t.Until = 0 // it depends on still later versions
			later = append(later, t)
		}
	}
	return later
}

// findRealPrices returns what the later versions add to a term, each model once. A book that cannot be
// read adds nothing, and the estimate then stays marked as one.
func (c *Books) findRealPrices(v ledger.View, term billing.BookTerm, later []billing.BookTerm) (found []realPrices) {
	seen := map[string]bool{}
	for _, t := range later {
		added := realPrices{from: t.Hash}
		for _, m := range c.listedLater(v, term, t) {
			if !seen[m.Names[0]] {
				seen[m.Names[0]] = true
				added.models = append(added.models, m)
			}
		}
		if len(added.models) > 0 {
			found = append(found, added)
		}
	}
	return found
}

// listedLater returns an entry for each name that next prices and term estimates.
func (c *Books) listedLater(v ledger.View, term, next billing.BookTerm) (models []price.Model) {
	key := [2]nhi.Digest{term.Hash, next.Hash}
	c.mu.Lock()
	models, cached := c.pairs[key]
	c.mu.Unlock()
	if cached {
		return models
	}
	_, book, err := c.load(v, term)
	if err != nil || !book.HasFamilies() {
		return nil
	}
	_, later, err := c.load(v, next)
	if err != nil {
		return nil
	}
	models = RealPrices(book, later)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.pairs == nil || len(c.pairs) >= maxCachedPairs {
		c.pairs = map[[2]nhi.Digest][]price.Model{}
	}
	c.pairs[key] = models
	return models
}

// RealPrices returns an entry for each name that later prices and book estimates. later can be nil.
func RealPrices(book, later *price.Book) (models []price.Model) {
	if later == nil || later.ModelTable == nil {
		return nil
	}
	for _, m := range later.ModelTable.Models {
		if !slices.ContainsFunc(m.Rates, func(r price.Rate) bool { return len(r.Prices) > 0 }) {
			continue
		}
		for _, name := range m.Names {
			if estimates(book, name) {
				models = append(models, price.Model{Names: []string{name}, Rates: m.Rates})
			}
		}
	}
	return models
}

// estimates reports whether a book has a fallback price for a name of a model table, which can start
// with its provider.
func estimates(book *price.Book, name string) bool {
	_, ok := book.FamilyOf("", name)
	if provider, model, found := strings.Cut(name, "/"); found && !ok {
		_, ok = book.FamilyOf(provider, model)
	}
	return ok
}

// withRealPrices returns a term's book with the real prices that were approved before a leaf. It returns
// book itself if there are none.
func (c *Books) withRealPrices(v ledger.View, term billing.BookTerm, book *price.Book, before uint64) (*price.Book, error) {
	terms := billing.BooksInForceBefore(v, term.From, billing.Forever, before)
	terms = terms[slices.IndexFunc(terms, func(t billing.BookTerm) bool { return t.Hash == term.Hash }):]
	found := c.findRealPrices(v, term, successors(terms))
	if len(found) == 0 {
		return book, nil
	}
	table, key := *book.ModelTable, slices.Clone(term.Hash[:])
	table.Models = slices.Clone(table.Models)
	for _, p := range found {
		table.Models = append(table.Models, p.models...)
		key = append(key, p.from[:]...)
	}
	build := func() (*price.Book, error) {
		corrected := *book
		return &corrected, corrected.SetModels(&table)
	}
	stored, _, err := c.load(v, term)
	if err != nil {
		return nil, err
	}
	return c.find(sha256.Sum256(key), &cachedBook{size: stored.size, parse: sync.OnceValues(build)}).parse()
}

// gainedRealPrices reports whether the leaves [first, end) have changed the real prices of a span whose
// own versions they left as they were.
func (r *revisions) gainedRealPrices(earlier span, first, end uint64) bool {
	was := billing.BooksInForceBefore(r.view, earlier.from, billing.Forever, first)
	is := billing.BooksInForceBefore(r.view, earlier.from, billing.Forever, end)
	if slices.Equal(was, is) {
		return false
	}
	for i, term := range is {
		j := slices.IndexFunc(was, func(t billing.BookTerm) bool { return t.Hash == term.Hash })
		if term.From >= earlier.to || j < 0 {
			continue
		}
		old, next := successors(was[j:]), successors(is[i:])
		sameVersion := func(a, b realPrices) bool { return a.from == b.from }
		if !slices.Equal(old, next) && !slices.EqualFunc(r.books.findRealPrices(r.view, term, old), r.books.findRealPrices(r.view, term, next), sameVersion) {
			return true
		}
	}
	return false
}

// replanWithRealPrices plans a question again for the usage that had an estimated price. It returns nil
// if no later version has a real one.
func replanWithRealPrices(s *ledger.Snapshot, t ledger.Tenant, q Question, now int64) ([]*window, error) {
	q.realPrices = true
	windows, err := plan(s, t, q, now)
	if err != nil || !slices.ContainsFunc(windows, (*window).isCorrected) {
		return nil, err
	}
	return windows, nil
}

func (w *window) isCorrected() bool { return w.stored != nil && w.stored != w.q.Book }
