// Package erasureapi implements ErasureService, which plans an erasure and finds a customer's approval requests.
//
// A request is charged to the workload's account, so the erasure of the customer's account does not
// reach it. Arguments have no index, so a search reads every request of the tenant, a part in each call.
package erasureapi

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// One call reads at most maxBatches of batchSize requests, and about maxBytes of their arguments.
const (
	batchSize  = 100
	maxBatches = 20
	maxBytes   = 1 << 20
)

const limitsOfSearch = "The search does not find the customer's ID inside a longer text or in a request's reason, " +
	"nor in the arguments of an agent that cannot charge the customer's account."

// Service implements cretov1.ErasureServiceServer.
type Service struct {
	cretov1.UnsafeErasureServiceServer
	Approvals *approvalapi.Service
	Caller    func(ctx context.Context, tenant nhi.ID) nhi.ID
	Plan      func(ctx context.Context, state *approvalapi.State, subject nhi.ID) (erased, kept []string, err error)
}

// FindCustomerRequests implements cretov1.ErasureServiceServer.
func (s *Service) FindCustomerRequests(ctx context.Context, req *cretov1.FindCustomerRequestsRequest) (*cretov1.FindCustomerRequestsResponse, error) {
	res := new(cretov1.FindCustomerRequestsResponse)
	tenant, account := nhi.ID(req.GetTenant()), nhi.ID(req.GetAccount())
	caller := s.Caller(ctx, tenant)
	err := s.Approvals.Current(ctx, tenant, func(state *approvalapi.State) error {
		if _, exists := meter.LookupAccount(state.View, account); !exists {
			return status.Errorf(codes.NotFound, "no account has the ID %s", account)
		}
		state.TakeTurns(ctx, caller)
		res.Read = state.Info
		one := &search{state: state, account: account, res: res}
		return one.run(ctx, req.GetFromIndex())
	})
	return res, err
}

// search answers one call.
type search struct {
	state   *approvalapi.State
	account nhi.ID // the customer's
	res     *cretov1.FindCustomerRequestsResponse
	bytes   int // of the arguments read so far
}

func (s *search) run(ctx context.Context, from uint64) error {
	if from == 0 {
		s.res.NotSearched = append(s.res.NotSearched, limitsOfSearch)
	}
	for range maxBatches {
		page, err := s.state.Log().List(s.state.Tenant().Slot, ledger.Query{Kind: kind.Request, FromIndex: from, Limit: batchSize})
		if err != nil {
			return err
		}
		for _, e := range page.Events {
			if s.bytes >= maxBytes {
				s.res.NextIndex = e.Index
				return nil
			}
			s.examine(e)
		}
		if page.Next == "" || ctx.Err() != nil {
			return ctx.Err()
		}
		from = page.From
	}
	s.res.NextIndex = from
	return nil
}

// examine adds a request to the response if it was made for the customer.
func (s *search) examine(e *ledger.StoredEvent) {
	signed, err := nhi.DecodeEvent(e.Payload)
	var body *kind.RequestBody
	if err == nil {
		body, err = kind.DecodeRequestBody(signed.Body)
	}
	if err != nil {
		s.res.NotSearched = append(s.res.NotSearched, fmt.Sprintf("Request %d cannot be read.", e.Index))
		return
	}
	charged := e.Leaf.Account == s.account || body.Action.Resource == registry.AccountResource(s.account) ||
		slices.ContainsFunc(body.Reserve, func(r kind.Reservation) bool { return r.Account == s.account })
	// A customer's ID means this account only to the agents above it.
	canName := meter.Tree{View: s.state.View}.IsDescendant(s.account, e.Leaf.Account)
	if !charged && !canName {
		return
	}
	isID := func(id string) bool { return canName && s.isCustomerID(e.Leaf.Account, id) }
	arguments := s.arguments(e.Index, &body.Action)
	inArguments := findID(arguments, isID)
	inResource := findIDInValue(body.Action.Resource, "", isID) == certain

	switch isFor := charged || inResource || inArguments == certain; {
	case !isFor && inArguments == doubtful:
		s.res.NotSearched = append(s.res.NotSearched, fmt.Sprintf("Request %d of %s has the customer's ID as a number that could mean something else, so it is left out.",
			e.Index, time.Unix(0, e.Leaf.Time).UTC().Format(time.DateOnly)))
	case isFor:
		if body.Action.Erasable() && arguments != nil {
			s.res.Requests = append(s.res.Requests, e.Index)
		}
		if inResource || !body.Action.Erasable() {
			s.res.Permanent = append(s.res.Permanent, e.Index)
		}
	}
}

// arguments returns nil if they were erased or never stored.
func (s *search) arguments(request uint64, action *kind.Action) (data []byte) {
	if !action.Erasable() {
		data = action.Parameters
	} else if !ledger.AddendaErased(s.state.View, request) {
		data = s.state.Addendum(request, action.Arguments)
	}
	s.bytes += len(data)
	return data
}

// isCustomerID reports whether an agent with an account means the customer by an ID. It follows
// [subaccount.Resolve], and needs no name, so it still works after the account's erasure.
func (s *search) isCustomerID(agentAccount nhi.ID, id string) bool {
	if subaccount.CheckID(id) != nil {
		return false
	}
	if subaccount.ID(agentAccount, id) == s.account {
		return true
	}
	payer, ok := customer.Resolve(s.state.View, meterkind.External(s.state.Tenant().ID, meterkind.ExternalCustomer, id), versions.Latest)
	return ok && payer.Account == s.account
}
