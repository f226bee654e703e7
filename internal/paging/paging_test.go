package paging

import (
	"context"
	"errors"
	"slices"
	"testing"

	"google.golang.org/grpc"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

var errCursor = errors.New("unknown cursor")

// listBooks serves the books a, b and c, with an empty page before c.
func listBooks(_ context.Context, req *cretov1.ListBooksRequest, _ ...grpc.CallOption) (*cretov1.ListBooksResponse, error) {
	page, ok := map[string]*cretov1.ListBooksResponse{
		"":       {Books: []*cretov1.PriceBook{{Id: "a"}, {Id: "b"}}, NextCursor: "empty"},
		"empty":  {NextCursor: "last"},
		"last":   {Books: []*cretov1.PriceBook{{Id: "c"}}},
		"broken": {Books: []*cretov1.PriceBook{{Id: "x"}}, NextCursor: "unknown"},
	}[req.GetCursor()]
	if !ok {
		return nil, errCursor
	}
	return page, nil
}

func TestItemsAndAll(t *testing.T) {
	for _, c := range []struct {
		cursor string
		ids    []string // an error has the empty ID
		all    int
		err    error
	}{
		{"", []string{"a", "b", "c"}, 3, nil},
		{"empty", []string{"c"}, 1, nil},
		{"broken", []string{"x", ""}, 0, errCursor},
	} {
		req := &cretov1.ListBooksRequest{Cursor: c.cursor}
		var ids []string
		var last error
		for b, err := range Items(t.Context(), listBooks, req, (*cretov1.ListBooksResponse).GetBooks) {
			ids, last = append(ids, b.GetId()), err
		}
		if !slices.Equal(ids, c.ids) || !errors.Is(last, c.err) {
			t.Errorf("Items from %q = %q, %v; want %q, %v", c.cursor, ids, last, c.ids, c.err)
		}
		if all, err := All(t.Context(), listBooks, req, (*cretov1.ListBooksResponse).GetBooks); len(all) != c.all || !errors.Is(err, c.err) {
			t.Errorf("All from %q = %v, %v; want %d books, %v", c.cursor, all, err, c.all, c.err)
		}
	}
}

func TestBreakRequestsNoMorePages(t *testing.T) {
	calls := 0
	list := func(ctx context.Context, req *cretov1.ListBooksRequest, _ ...grpc.CallOption) (*cretov1.ListBooksResponse, error) {
		calls++
		return listBooks(ctx, req)
	}
	for b := range Items(t.Context(), list, &cretov1.ListBooksRequest{}, (*cretov1.ListBooksResponse).GetBooks) {
		if b.GetId() == "b" {
			break
		}
	}
	if calls != 1 {
		t.Errorf("made %d calls, want 1", calls)
	}
}
