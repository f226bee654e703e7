package console

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/billing/unresolved"
	"github.com/creto-systems/creto/gateway/calls"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	maxCountedCalls = 999
	// maxOverdueCalls bounds the search for a person who can see few of them.
	maxOverdueCalls = 10_000
	// clockLead is how far the node's clock, which the API uses, can be ahead of the ledger's time.
	clockLead = 2 * time.Second
)

type unresolvedSummary struct {
	Count int
	More  bool // there may be others
	Cost  unresolved.Cost
}

// summarizeUnresolved sums the unresolved calls that the person can see.
func (c *Console) summarizeUnresolved(r *request) (out unresolvedSummary, err error) {
	var overdue []uint64
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		overdue = calls.Overdue(state.View, r.Now+int64(clockLead), maxOverdueCalls)
		return nil
	})
	if err != nil {
		return out, err
	}
	calls, err := confirmUnresolved(r.Context(), c.cfg.Conn, r.Tenant, overdue)
	return unresolvedSummary{min(len(calls), maxCountedCalls), len(calls) > maxCountedCalls || len(overdue) == maxOverdueCalls, calls.Cost()}, err
}

// confirmUnresolved returns the overdue calls that the API shows as unresolved. The API decides what
// the person may see, and allows for outages. Listing all open calls instead would read the spares of
// everybody who is working.
func confirmUnresolved(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, overdue []uint64) (calls unresolved.Calls, err error) {
	for len(overdue) > 0 && len(calls) <= maxCountedCalls {
		req := &cretov1.ListCallsRequest{Tenant: tenant[:], FromId: overdue[0], PageSize: uint32(min(len(overdue), 1000))}
		page, err := cretov1.NewInferenceServiceClient(conn).ListCalls(ctx, req)
		if err != nil {
			return nil, err
		}
		for _, call := range page.GetCalls() {
			if call.GetUnresolved() {
				calls = append(calls, call)
			}
		}
		if page.GetNextId() <= req.FromId {
			break
		}
		listed, _ := slices.BinarySearch(overdue, page.GetNextId())
		overdue = overdue[listed:]
	}
	return calls, nil
}
