package console

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/internal/oversight/approvalapi"
	"github.com/creto-systems/creto/meter/inference"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	maxCountedCalls = 999
	// maxOverdueCalls bounds the search for a person who can see few of them.
	maxOverdueCalls = 10_000
	// clockLead is how far the node's clock, which the API uses, can be ahead of the ledger's time.
	clockLead = 2 * time.Second
)

// countUnresolved counts the unresolved calls that the person can see. If more is true, there may
// be others.
func (c *Console) countUnresolved(r *request) (n int, more bool, err error) {
	var overdue []uint64
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		overdue = inference.Overdue(state.View, r.Now+int64(clockLead), maxOverdueCalls)
		return nil
	})
	if err == nil {
		n, err = confirmUnresolved(r.Context(), c.cfg.Conn, r.Tenant, overdue)
	}
	return min(n, maxCountedCalls), n > maxCountedCalls || len(overdue) == maxOverdueCalls, err
}

// confirmUnresolved counts the overdue calls that the API shows as unresolved. The API decides what
// the person may see, and allows for outages. Listing all open calls instead would read the spares of
// everybody who is working.
func confirmUnresolved(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, overdue []uint64) (n int, err error) {
	for len(overdue) > 0 && n <= maxCountedCalls {
		req := &cretov1.ListCallsRequest{Tenant: tenant[:], FromId: overdue[0], PageSize: uint32(min(len(overdue), 1000))}
		page, err := cretov1.NewInferenceServiceClient(conn).ListCalls(ctx, req)
		if err != nil {
			return 0, err
		}
		for _, call := range page.GetCalls() {
			if call.GetUnresolved() {
				n++
			}
		}
		if page.GetNextId() <= req.FromId {
			break
		}
		listed, _ := slices.BinarySearch(overdue, page.GetNextId())
		overdue = overdue[listed:]
	}
	return n, nil
}
