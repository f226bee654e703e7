package invoiceapi

import (
	"crypto/sha256"
	"slices"
	"sync"

	"github.com/creto-systems/creto/billing/pricebook"
	"github.com/creto-systems/creto/meter/price"
)

// maxCachedBooks bounds a bookCache. A book with thousands of models takes tens of MiB.
const maxCachedBooks = 4

// bookCache keeps the most recently used price books between calls, because parsing a large one
// takes far longer than pricing a customer's month. Callers must not change its books. It is safe
// for concurrent use.
type bookCache struct {
	mu    sync.Mutex
	books []*cachedBook // least recently used first
}

type cachedBook struct {
	hash   [sha256.Size]byte // of the text
	book   *price.Book
	packed func() []byte // for evidence files
}

// parse returns the book that a text encodes.
func (c *bookCache) parse(text []byte) (*price.Book, error) {
	hash := sha256.Sum256(text)
	if b := c.find(func(b *cachedBook) bool { return b.hash == hash }); b != nil {
		return b.book, nil
	}
	book, err := price.ParseBook(text)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.books = slices.DeleteFunc(c.books, func(b *cachedBook) bool { return b.hash == hash }) // from a concurrent call
	if len(c.books) == maxCachedBooks {
		c.books = slices.Delete(c.books, 0, 1)
	}
	c.books = append(c.books, &cachedBook{hash, book, sync.OnceValue(func() []byte { return pricebook.PackBook(book) })})
	return book, nil
}

// pack returns pricebook.PackBook of any book, cached or not.
func (c *bookCache) pack(book *price.Book) []byte {
	if b := c.find(func(b *cachedBook) bool { return b.book == book }); b != nil {
		return b.packed()
	}
	return pricebook.PackBook(book)
}

// find returns the matching entry, or nil, and marks it as the most recently used.
func (c *bookCache) find(match func(*cachedBook) bool) *cachedBook {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.IndexFunc(c.books, match)
	if i < 0 {
		return nil
	}
	b := c.books[i]
	c.books = append(slices.Delete(c.books, i, i+1), b)
	return b
}
