package console

import (
	"context"
	"slices"
	"testing"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// openCalls serves ListCalls for the IDs from 1 to size, and counts the calls that it reads.
type openCalls struct {
	grpc.ClientConnInterface
	size       uint64
	unresolved []uint64
	read       int
}

func (o *openCalls) Invoke(_ context.Context, _ string, request, reply any, _ ...grpc.CallOption) error {
	req, page := request.(*cretov1.ListCallsRequest), reply.(*cretov1.ListCallsResponse)
	for id := req.GetFromId(); id <= o.size; id++ {
		if o.read++; len(page.Calls) == int(req.GetPageSize()) {
			page.NextId = id
			break
		}
		page.Calls = append(page.Calls, &cretov1.OpenCall{Id: id, Unresolved: slices.Contains(o.unresolved, id)})
	}
	return nil
}

func TestUnresolvedCountDoesNotListRunningCalls(t *testing.T) {
	for _, size := range []uint64{300, 3000, 30_000} {
		// Call 100 is overdue, but the API allows for an outage.
		overdue := []uint64{1, 2, 3, 100, size - 1}
		api := &openCalls{size: size, unresolved: []uint64{1, 2, 3, size - 1}}
		if calls, err := confirmUnresolved(t.Context(), api, nhi.ID{}, nil); len(calls) != 0 || err != nil || api.read != 0 {
			t.Errorf("%d open calls, none overdue: got %d, %v, after reading %d", size, len(calls), err, api.read)
		}
		if calls, err := confirmUnresolved(t.Context(), api, nhi.ID{}, overdue); len(calls) != 4 || err != nil || api.read > 11 {
			t.Errorf("%d open calls: got %d, %v, after reading %d; want 4 after at most 11", size, len(calls), err, api.read)
		}
	}
}
