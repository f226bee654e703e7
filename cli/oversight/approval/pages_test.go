package approval

import (
	"context"
	"testing"

	"google.golang.org/grpc"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

type emptyLists struct{ cretov1.OversightServiceClient }

func (emptyLists) ListApprovals(context.Context, *cretov1.ListApprovalsRequest, ...grpc.CallOption) (*cretov1.ListApprovalsResponse, error) {
	return new(cretov1.ListApprovalsResponse), nil
}

// Paging ends at an empty or repeated cursor, and a login's own requests are in the third list.
func TestPagesReachEveryList(t *testing.T) {
	next, pages := pagesOf(t.Context(), emptyLists{}, nil, []*cretov1.ListApprovalsRequest{{}, {}, {}}), 0
	for cursor := ""; ; {
		r, err := next(10)
		if pages++; err != nil || r.GetNextCursor() == "" || r.GetNextCursor() == cursor {
			break
		}
		cursor = r.GetNextCursor()
	}
	if pages != 3 {
		t.Errorf("got %d pages, want 3", pages)
	}
}
