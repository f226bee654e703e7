// Package priced finds what stored prices rely on: the dimensions that ingestion must keep, and the
// scales of meters.
package priced

import (
	"maps"
	"slices"
	"sync"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// Dimensions lists, by meter, the dimensions that a book's charges select or group by.
func Dimensions(book *price.Book) map[string][]string {
	priced := make(map[string][]string)
	for i := range book.Charges {
		c := &book.Charges[i]
		addNames(priced, c.Meter, slices.AppendSeq(slices.Clone(c.GroupBy), maps.Keys(c.Where))...)
		if c.ByKind() {
			addNames(priced, c.Meter, invoice.DimKind)
		}
	}
	return priced
}

func addNames(priced map[string][]string, meter string, names ...string) {
	for _, name := range names {
		if i, found := slices.BinarySearch(priced[meter], name); !found {
			priced[meter] = slices.Insert(priced[meter], i, name)
		}
	}
}

// maxCachedBooks bounds a Cache across all tenants. A full cache is emptied.
const maxCachedBooks = 1 << 14

// Cache remembers the dimensions of stored price books, so that each is parsed once. The zero
// value is empty. It is safe for concurrent use.
type Cache struct {
	mu    sync.Mutex
	books map[bookKey]func() map[string][]string // guarded by mu
}

type bookKey struct {
	tenant nhi.ID
	hash   nhi.Digest
}

// Priced returns ingest.Config.Priced for the view's tenant. It covers every approved, stored book,
// including those that take effect later or that a newer version has replaced.
func (c *Cache) Priced(v ledger.View) map[string][]string {
	var approved []nhi.Digest
	versions.Table[billing.Book](billing.TableBook).Each(v, func(hash []byte, _ uint64, b *billing.Book) {
		if b.Activated != 0 {
			approved = append(approved, nhi.Digest(hash))
		}
	})
	priced := make(map[string][]string)
	for _, hash := range approved {
		for meter, names := range c.book(v, hash) {
			addNames(priced, meter, names...)
		}
	}
	return priced
}

func (c *Cache) book(v ledger.View, hash nhi.Digest) map[string][]string {
	key := bookKey{v.Tenant().ID, hash}
	c.mu.Lock()
	load := c.books[key]
	c.mu.Unlock()
	if load != nil {
		return load()
	}
	text, stored := billing.BookText(v, hash)
	if !stored {
		return nil
	}
	c.mu.Lock()
	if c.books == nil || len(c.books) >= maxCachedBooks {
		c.books = make(map[bookKey]func() map[string][]string)
	}
	if load = c.books[key]; load == nil {
		load = sync.OnceValue(func() map[string][]string {
			book, err := price.ParseBook(text)
			if err != nil {
				return nil // it cannot price anything, and invoicing reports why
			}
			return Dimensions(book)
		})
		c.books[key] = load
	}
	c.mu.Unlock()
	return load()
}
