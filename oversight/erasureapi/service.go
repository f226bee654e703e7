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

// maxIDLength excludes texts from the lookup of external IDs.
const maxIDLength = 256

const limitsOfSearch = "The search does not find the customer's ID inside a longer text or in a request's reason."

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
		if payer, _ := customer.PayerOf(state.View, account, versions.Latest); payer.Account == account {
			one.billed = payer.Customer
		}
		return one.run(ctx, req.GetFromIndex())
	})
	return res, err
}

// search answers one call.
type search struct {
	state   *approvalapi.State
	account nhi.ID // the customer's
	billed  nhi.ID // the billing customer whose account that is, or zero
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
	means := func(value string) finding { return s.meaningOf(e.Leaf.Account, value) }
	// Only a billing customer has IDs that any agent can know.
	if !charged && s.billed.IsZero() && !s.isBelow(e.Leaf.Account) {
		return
	}
	arguments := s.arguments(e.Index, &body.Action)
	inArguments := findID(arguments, means)
	inResource := findIDInValue(body.Action.Resource, "", means) == certain

	switch isFor := charged || inResource || inArguments == certain; {
	case !isFor && inArguments == doubtful:
		s.res.NotSearched = append(s.res.NotSearched, fmt.Sprintf("Request %d of %s has the customer's ID where it could mean something else, so it is left out.",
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

func (s *search) isBelow(agentAccount nhi.ID) bool {
	return meter.Tree{View: s.state.View}.IsDescendant(s.account, agentAccount)
}

// meaningOf says whether an agent with an account means the customer by a value. It follows
// [subaccount.Resolve], and needs no name, so it still works after the account's erasure.
func (s *search) meaningOf(agentAccount nhi.ID, value string) finding {
	if !s.billed.IsZero() && value == s.billed.String() {
		return certain
	}
	if value == "" || len(value) > maxIDLength {
		return absent
	}
	own := subaccount.ID(agentAccount, value)
	if own == s.account {
		return certain
	}
	if s.billed.IsZero() {
		return absent
	}
	payer, _ := customer.Resolve(s.state.View, meterkind.External(s.state.Tenant().ID, meterkind.ExternalCustomer, value), versions.Latest)
	if payer.Customer != s.billed {
		return absent
	}
	if s.isBelow(agentAccount) {
		return certain
	}
	if _, hasNamesake := meter.LookupAccount(s.state.View, own); hasNamesake {
		return absent
	}
	return doubtful
}
