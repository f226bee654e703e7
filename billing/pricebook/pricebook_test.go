package pricebook

import (
	"context"
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func testBook(t *testing.T) *price.Book {
	t.Helper()
	book, err := price.ParseBook([]byte(`{"id": "list", "currency": "USD", "effective": "2026-01-01T00:00:00Z",
		"charges": [{"id": "calls", "meter": "calls", "tiers": [{"price": "0.01"}]}]}`))
	if err != nil {
		t.Fatal(err)
	}
	return book
}

// fakeConn answers GetBookText with a text or an error.
type fakeConn struct {
	grpc.ClientConnInterface
	text string
	err  error
}

func (c fakeConn) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	reply.(*cretov1.GetBookTextResponse).Text = c.text
	return c.err
}

func TestFetchBook(t *testing.T) {
	book := testBook(t)
	text := string(book.Canonical())
	fetch := func(c fakeConn) (*price.Book, error) { return FetchBook(t.Context(), c, nhi.ID{1}, book.Hash()) }

	if got, err := fetch(fakeConn{text: text}); err != nil || got.Hash() != book.Hash() {
		t.Errorf("stored book: got %v, %v, want the book", got, err)
	}
	if _, err := fetch(fakeConn{text: strings.Replace(text, "USD", "EUR", 1)}); err == nil || !strings.Contains(err.Error(), "does not match") {
		t.Errorf("another book: got %v, want a mismatch", err)
	}
	_, err := fetch(fakeConn{err: status.Error(codes.NotFound, "no such book")})
	if missing, ok := errors.AsType[*NotStoredError](err); !ok || missing.Hash != book.Hash() {
		t.Errorf("missing book: got %v, want a NotStoredError with its hash", err)
	}
	if _, err := fetch(fakeConn{err: status.Error(codes.Unavailable, "no leader")}); status.Code(err) != codes.Unavailable {
		t.Errorf("failed call: got %v, want its status", err)
	}
}

func TestPackBook(t *testing.T) {
	book := testBook(t)
	packed := PackBook(book)
	if got, err := UnpackBook(packed); err != nil || got.Hash() != book.Hash() {
		t.Errorf("got %v, %v, want the book", got, err)
	}
	if _, err := UnpackBook(packed[:len(packed)-1]); err == nil {
		t.Error("got no error for a truncated book")
	}
}
