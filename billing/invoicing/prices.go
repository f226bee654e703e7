package invoicing

import (
	"cmp"
	"context"
	"encoding/hex"
	"slices"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/pricebook"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
)

// BookHash returns the hash of a book that an invoice names.
func BookHash(ref invoice.BookRef) (hash nhi.Digest, err error) {
	raw, err := hex.DecodeString(ref.SHA256)
	if err != nil || len(raw) != len(hash) {
		return hash, newError(Invalid, "read invoice: book hash %q is not 64 hexadecimal digits", ref.SHA256)
	}
	return nhi.Digest(raw), nil
}

// bookSpans converts the prices of some terms, which can be nil, for the issue record.
func bookSpans(t *invoice.Terms) (spans []kind.BookSpan, err error) {
	if t == nil {
		return nil, nil
	}
	for _, p := range t.Prices {
		hash, bad := BookHash(p.Book)
		spans, err = append(spans, kind.BookSpan{From: p.From.UnixNano(), Book: hash}), cmp.Or(err, bad)
	}
	return spans, err
}

// loadBooks gives some terms their books: from a list, or else from the cluster.
func (s *Service) loadBooks(ctx context.Context, tenant nhi.ID, t *invoice.Terms, books []*price.Book) error {
	known := make(map[nhi.Digest]*price.Book)
	return t.LoadBooks(func(ref invoice.BookRef) (*price.Book, error) {
		for ; len(books) > 0; books = books[1:] {
			known[books[0].Hash()] = books[0]
		}
		hash, err := BookHash(ref)
		switch {
		case err != nil || known[hash] != nil:
			return known[hash], err
		case s.offline():
			return nil, newError(NoBook, "the invoice also needs price book %q with SHA-256 %s; `creto price show HASH` prints it", ref.ID, ref.SHA256)
		}
		err = s.call(ctx, func(ctx context.Context, cl Client) (err error) {
			known[hash], err = pricebook.FetchBook(ctx, cl, tenant, hash)
			return err
		})
		return known[hash], err
	})
}

// books returns all the books that a source has. Of two with one hash, the later one counts.
func (src Source) books() (list []*price.Book) {
	if e, ok := src.Log.(*Evidence); ok {
		list = e.books
	}
	return slices.Concat(list, src.Books, []*price.Book{src.Book})
}

// withBook returns terms in which a book replaces the versions that start when it does, or else all
// versions with its ID, or else all books. It also returns the last book of those terms.
func (s *Service) withBook(ctx context.Context, src Source, t *invoice.Terms) (*invoice.Terms, *price.Book, error) {
	if t == nil || len(t.Prices) == 0 {
		return t, src.Book, nil
	}
	t = new(*t)
	t.Prices = slices.Clone(t.Prices)
	if err := s.loadBooks(ctx, src.Log.Header().Tenant, t, src.books()); err != nil {
		return nil, nil, err
	}
	sameID := func(p invoice.Pricing) bool { return p.Book.ID == src.Book.ID }
	replaced := func(p invoice.Pricing) bool { return sameID(p) && p.Content.Effective.Equal(src.Book.Effective) }
	if !slices.ContainsFunc(t.Prices, replaced) {
		replaced = sameID
	}
	all, ref := !slices.ContainsFunc(t.Prices, replaced), invoice.RefOf(src.Book)
	for i, p := range t.Prices {
		if all || replaced(p) {
			t.Prices[i].Book, t.Prices[i].Content = ref, src.Book
		}
	}
	return t, t.Prices[len(t.Prices)-1].Content, nil
}
