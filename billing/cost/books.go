package cost

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// maxCachedText bounds the text of the books that Books keeps. A parsed book takes about 20 times
// as much.
const maxCachedText = 12 << 20

// maxVersions is how many versions of a book one query can span.
const maxVersions = 32

// NoBookError says why no stored price book can price a query.
type NoBookError struct{ Problem string }

// Error returns the problem and its fix.
func (e *NoBookError) Error() string { return e.Problem }

func noBook(format string, args ...any) error { return &NoBookError{fmt.Sprintf(format, args...)} }

// Books caches stored price books by hash, because parsing a large one takes far longer than
// pricing. The zero value is empty. It is safe for concurrent use.
type Books struct {
	mu    sync.Mutex
	books map[nhi.Digest]*cachedBook
	size  int
	clock uint64
	pairs map[[2]nhi.Digest][]price.Model // see listedLater

	terms [64]atomic.Pointer[cachedTerms] // by the tenant's slot
}

// cachedTerms are the versions of a tenant's books that are in force at a time or later.
type cachedTerms struct {
	ledger nhi.Digest
	tenant nhi.ID
	leaves uint64 // in the tenant's log; books change only with a new leaf
	from   int64
	list   []billing.BookTerm
}

// termsFrom returns at least the versions that are in force at now or later. Every envelope needs
// them, and the envelopes of one command mostly see the same log. Callers must not change them.
func (c *Books) termsFrom(v ledger.View, now int64) []billing.BookTerm {
	tenant := v.Tenant()
	slot := &c.terms[tenant.Slot%uint32(len(c.terms))]
	t := slot.Load()
	if t == nil || t.ledger != v.LedgerID() || t.tenant != tenant.ID || t.leaves != v.NextIndex() || t.from > now {
		t = &cachedTerms{v.LedgerID(), tenant.ID, v.NextIndex(), now, billing.BooksInForce(v, now, billing.Forever)}
		slot.Store(t)
	}
	return t.list
}

type cachedBook struct {
	parse func() (*price.Book, error)
	size  int
	used  uint64 // guarded by Books.mu

	mu         sync.Mutex
	estimators map[nhi.ID]*estimator // by tenant; guarded by mu
}

// load returns a book that the view's tenant has stored. Callers must not change it.
func (c *Books) load(v ledger.View, t billing.BookTerm) (*cachedBook, *price.Book, error) {
	if !t.Stored {
		return nil, nil, noBook("the cluster has only the hash of price book %q (%x): store it with `creto price publish FILE`", t.ID, t.Hash[:])
	}
	b := c.find(t.Hash, nil)
	if b == nil {
		text, _ := billing.BookText(v, t.Hash)
		b = c.find(t.Hash, &cachedBook{size: len(text), parse: sync.OnceValues(func() (*price.Book, error) { return price.ParseBook(text) })})
	}
	book, err := b.parse()
	switch {
	case err != nil:
		return nil, nil, noBook("stored price book %q (%x) is invalid: %v", t.ID, t.Hash[:], err)
	case book.Currency != t.Currency:
		return nil, nil, noBook("stored price book %q (%x) is in %s, but was approved in %s", t.ID, t.Hash[:], book.Currency, t.Currency)
	}
	return b, book, nil
}

// find returns the cached book of a hash. If there is none, it caches and returns add, which may be nil.
func (c *Books) find(hash nhi.Digest, add *cachedBook) *cachedBook {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := c.books[hash]
	if b == nil && add == nil {
		return nil
	}
	if b == nil {
		if c.books == nil {
			c.books = make(map[nhi.Digest]*cachedBook)
		}
		for c.size += add.size; c.size > maxCachedText && len(c.books) > 0; {
			c.evict()
		}
		b, c.books[hash] = add, add
	}
	c.clock++
	b.used = c.clock
	return b
}

// evict removes the least recently used book.
func (c *Books) evict() {
	var oldest *cachedBook
	var hash nhi.Digest
	for h, b := range c.books {
		if oldest == nil || b.used < oldest.used {
			hash, oldest = h, b
		}
	}
	c.size -= oldest.size
	delete(c.books, hash)
}

// selects reports whether a book can price the query. Selling prices must be asked for by ID.
func (q *Question) selects(t billing.BookTerm) bool {
	return (q.BookID == "" && !t.Sales || t.ID == q.BookID) && (q.Currency == "" || t.Currency == q.Currency)
}

// versionsInRange returns the versions of all books that are in force in a query's range, clipped to it.
func versionsInRange(v ledger.View, q Question, now int64) []billing.BookTerm {
	// A version that begins in the future has priced nothing yet.
	end := max(min(q.To, now+1), q.From+1)
	terms := billing.BooksInForceBefore(v, q.From, end, cmp.Or(q.before, v.NextIndex()))
	for i := range terms {
		terms[i].From, terms[i].Until = max(terms[i].From, q.From), min(terms[i].Until, q.To)
	}
	return q.Books.deriveKinds(v, terms)
}

// chooseVersions returns the versions of the books that price a query, by ID and then by time.
func chooseVersions(v ledger.View, q Question, now int64) ([]billing.BookTerm, error) {
	terms := versionsInRange(v, q, now)
	sales := slices.ContainsFunc(terms, func(t billing.BookTerm) bool { return t.Sales })
	switch terms = slices.DeleteFunc(terms, func(t billing.BookTerm) bool { return !q.selects(t) }); {
	case len(terms) == 0 && q.before != 0: // a statement lists the usage without prices
		return nil, nil
	case len(terms) == 0 && q.BookID+q.Currency != "":
		return nil, noBook("no approved price book with this ID or currency is in force in the time range: see `creto price books`")
	case len(terms) == 0 && sales:
		return nil, noBook("only selling prices are in force in the time range: choose a book by its ID, or publish one with costs")
	case len(terms) == 0:
		return nil, noBook("no approved price book is in force in the time range, so spend is not measured: publish and approve one, or pass one with the query")
	}
	for i, t := range terms {
		switch first := terms[0]; {
		case t.NoKind && slices.ContainsFunc(terms, func(o billing.BookTerm) bool { return o.ID != t.ID && o.Currency == t.Currency }):
			return nil, noKind(v, t.ID)
		case i >= maxVersions && terms[i-maxVersions].ID == t.ID:
			return nil, noBook("the time range spans more than %d versions of price book %q: narrow it", maxVersions, t.ID)
		case t.Currency == first.Currency:
		case t.ID == first.ID:
			return nil, noBook("price book %q changes its currency at %s: query the times before and after separately",
				t.ID, time.Unix(0, t.From).UTC().Format(time.RFC3339))
		default:
			return nil, noBook("several price books are in force (%q in %s, %q in %s): choose one by its ID", first.ID, first.Currency, t.ID, t.Currency)
		}
	}
	return terms, nil
}
