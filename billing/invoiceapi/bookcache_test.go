package invoiceapi

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/creto-systems/creto/billing/pricebook"
	"github.com/creto-systems/creto/meter/price"
)

func TestBookCache(t *testing.T) {
	var cache bookCache
	parse := func(n int) *price.Book {
		t.Helper()
		book, err := cache.parse(fmt.Appendf(nil, `{"id":"%d","currency":"USD","effective":"2026-01-01T00:00:00Z","charges":[]}`, n))
		if err != nil || book.ID != fmt.Sprint(n) {
			t.Fatalf("book %d: got %v, %v", n, book, err)
		}
		return book
	}
	used, unused := parse(0), parse(1)
	for n := 2; n <= maxCachedBooks; n++ {
		if parse(0) != used {
			t.Fatal("a book in use was parsed again")
		}
		parse(n)
	}
	for _, book := range []*price.Book{used, unused} {
		if !bytes.Equal(cache.pack(book), pricebook.PackBook(book)) {
			t.Errorf("book %s was packed wrongly", book.ID)
		}
	}
	if parse(0) != used || parse(1) == unused || len(cache.books) != maxCachedBooks {
		t.Errorf("the cache has %d books, want the %d most recently used", len(cache.books), maxCachedBooks)
	}
	if _, err := cache.parse([]byte("{")); err == nil {
		t.Error("a damaged book was accepted")
	}
}
