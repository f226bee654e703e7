package manifest

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// bookList is a cluster that only lists price books.
type bookList struct {
	grpc.ClientConnInterface
	books []*cretov1.PriceBook
}

func (l bookList) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	reply.(*cretov1.ListBooksResponse).Books = l.books
	return nil
}

func TestAmbiguousBookIsRefusedUnlessStored(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"a.yaml":   "prices: [{file: book.txt}]",
		"book.txt": "{id: b, currency: USD, effective: 2026-01-01, charges: [{id: c, meter: m, where: {model: [gpt–4o]}, tiers: [{price: 1}]}]}",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	m, err := Load(dir)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := planPrices(t.Context(), bookList{}, nhi.ID{1}, m); err == nil || !strings.Contains(err.Error(), "U+2013") {
		t.Errorf("new book: got %v, want an error about the dash", err)
	}
	stored := bookList{books: []*cretov1.PriceBook{{Sha256: m.Prices[0].body.SHA256[:]}}}
	if _, err := planPrices(t.Context(), stored, nhi.ID{1}, m); err != nil {
		t.Errorf("stored book: got %v, want no error", err)
	}
}
