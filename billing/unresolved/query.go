package unresolved

import (
	"bytes"
	"context"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/meter/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Calls are unresolved model calls.
type Calls []*cretov1.OpenCall

// Cost returns the most that the calls can cost.
func (calls Calls) Cost() (c Cost) {
	for _, call := range calls {
		c.AddCall(call)
	}
	return c
}

// BySession returns the most that the calls of each session can cost.
func (calls Calls) BySession() map[string]Cost {
	costs := map[string]Cost{}
	for _, call := range calls {
		c := costs[call.GetSession()]
		c.AddCall(call)
		costs[call.GetSession()] = c
	}
	return costs
}

// List returns the unresolved calls that a cost query leaves out: those that began in its time range
// and match its filters. The result is an upper bound, so it keeps a call if the caller cannot read
// what a filter needs. It is empty if the caller cannot list calls.
func List(ctx context.Context, conn grpc.ClientConnInterface, q *cretov1.QueryCostRequest) (calls Calls, err error) {
	req := &cretov1.ListCallsRequest{Tenant: q.GetTenant(), PageSize: 1000, Consistency: q.GetConsistency()}
	for {
		page, err := cretov1.NewInferenceServiceClient(conn).ListCalls(ctx, req)
		if err != nil {
			return nil, unlessUnreadable(err)
		}
		for _, call := range page.GetCalls() {
			if call.GetUnresolved() && matches(call, q) {
				calls = append(calls, call)
			}
		}
		if page.GetNextId() <= req.FromId {
			break
		}
		req.FromId = page.GetNextId()
	}
	if calls, err = inAccount(ctx, conn, q, calls); err != nil {
		return nil, err
	}
	return inDelegation(ctx, conn, q, calls)
}

func unlessUnreadable(err error) error {
	if status.Code(err) == codes.PermissionDenied {
		return nil
	}
	return err
}

// matches applies the filters that need nothing but the call.
func matches(call *cretov1.OpenCall, q *cretov1.QueryCostRequest) bool {
	for i, want := range q.GetGroupValues() {
		if i < len(q.GroupBy) && q.GroupBy[i] == kind.DimModel && call.GetModel() != want {
			return false
		}
	}
	at := call.GetReservedNs()
	return at >= q.GetFromTimeNs() && (q.GetToTimeNs() == 0 || at < q.GetToTimeNs()) &&
		(len(q.GetAgent()) == 0 || bytes.Equal(call.GetAgent(), q.GetAgent()))
}

// inAccount keeps the calls of the query's account and its descendants.
func inAccount(ctx context.Context, conn grpc.ClientConnInterface, q *cretov1.QueryCostRequest, calls Calls) (Calls, error) {
	if len(calls) == 0 || len(q.GetAccount()) == 0 || bytes.Equal(q.GetAccount(), q.GetTenant()) {
		return calls, nil
	}
	req := &cretov1.ListAccountsRequest{Tenant: q.GetTenant(), PageSize: 1000}
	accounts, err := paging.All(ctx, cretov1.NewMeterServiceClient(conn).ListAccounts, req, (*cretov1.ListAccountsResponse).GetAccounts)
	if err != nil {
		return calls, unlessUnreadable(err)
	}
	parents := make(map[string][]byte, len(accounts))
	for _, a := range accounts {
		parents[string(a.GetId())] = a.GetParent()
	}
	return slices.DeleteFunc(calls, func(call *cretov1.OpenCall) bool {
		// Moves between two pages can make a cycle, so the walk has a limit.
		for id, steps := call.GetAccount(), 0; len(id) > 0 && steps <= len(parents); id, steps = parents[string(id)], steps+1 {
			if bytes.Equal(id, q.GetAccount()) {
				return false
			}
		}
		return true
	}), nil
}

// inDelegation keeps the calls whose chain has the query's link, and starts at its owner.
func inDelegation(ctx context.Context, conn grpc.ClientConnInterface, q *cretov1.QueryCostRequest, calls Calls) (kept Calls, _ error) {
	link, owner := q.GetLinkId(), q.GetOwner()
	if len(link)+len(owner) == 0 {
		return calls, nil
	}
	isLink := func(l *cretov1.Link) bool { return len(link) == 0 || bytes.Equal(l.GetLinkId(), link) }
	isOwner := func(l *cretov1.Link) bool {
		return len(owner) == 0 || l.GetDepth() == 0 && bytes.Equal(l.GetIssuer(), owner)
	}
	selected := map[string]bool{"": false} // by link
	for _, call := range calls {
		id := string(call.GetLinkId())
		if _, known := selected[id]; !known {
			chain, err := cretov1.NewIdentityServiceClient(conn).GetChain(ctx, &cretov1.GetChainRequest{Tenant: q.GetTenant(), LinkId: call.GetLinkId()})
			if unlessUnreadable(err) != nil {
				return nil, err
			}
			selected[id] = err != nil || slices.ContainsFunc(chain.GetLinks(), isLink) && slices.ContainsFunc(chain.GetLinks(), isOwner)
		}
		if selected[id] {
			kept = append(kept, call)
		}
	}
	return kept, nil
}
