package customer

import (
	"context"
	"encoding/hex"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/rpcarg"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// RegisterService registers CustomerService, which answers from reads. It offers no writes: those are signed events.
func (c *Customers) RegisterService(r grpc.ServiceRegistrar, reads meter.Reads) {
	cretov1.RegisterCustomerServiceServer(r, &service{customers: c, reads: reads})
}

type service struct {
	cretov1.UnsafeCustomerServiceServer
	customers *Customers
	reads     meter.Reads
}

var _ cretov1.CustomerServiceServer = (*service)(nil)

// toStatus is the one table from the errors of queries to gRPC codes.
func toStatus(err error) error {
	for _, e := range [...]error{ErrNotFound, ErrNobody} {
		if errors.Is(err, e) {
			return status.Error(codes.NotFound, e.Error())
		}
	}
	return err
}

// view reads a tenant's state.
func (s *service) view(ctx context.Context, tenant []byte, fn func(v ledger.View, info *cretov1.ReadInfo) error) error {
	id, err := rpcarg.ID("tenant", tenant)
	if err != nil {
		return err
	}
	return toStatus(s.reads.View(ctx, id, cretov1.Consistency_CONSISTENCY_UNSPECIFIED, fn))
}

// indexOf is the index that a request is about, now if it names none.
func indexOf(i *uint64) uint64 {
	if i == nil {
		return versions.Latest
	}
	return min(*i, verify.MaxTreeSize)
}

// ListCustomers pages through the customers.
func (s *service) ListCustomers(ctx context.Context, req *cretov1.ListCustomersRequest) (*cretov1.ListCustomersResponse, error) {
	limit := rpcarg.PageSize(req.GetPageSize())
	after, err := rpcarg.HexCursor(req.GetCursor(), kind.MaxMeterSize)
	if err != nil {
		return nil, err
	}
	res := &cretov1.ListCustomersResponse{}
	return res, s.view(ctx, req.GetTenant(), func(v ledger.View, info *cretov1.ReadInfo) error {
		var next []byte
		res.Customers, next = latest(v, customers, after, limit, func(_ []byte, since uint64, b *kind.CustomerBody) (*cretov1.Customer, bool) {
			return customerProto(b, since), true
		})
		res.Read, res.NextCursor = info, hex.EncodeToString(next)
		return nil
	})
}

func customerProto(b *kind.CustomerBody, since uint64) *cretov1.Customer {
	out := &cretov1.Customer{Id: b.ID[:], Account: b.Account[:], Currency: b.Currency, Zone: b.Zone, SinceIndex: since}
	for i := range b.Externals {
		out.ExternalIds = append(out.ExternalIds, b.Externals[i][:])
	}
	return out
}

// GetCustomer returns a customer.
func (s *service) GetCustomer(ctx context.Context, req *cretov1.GetCustomerRequest) (*cretov1.GetCustomerResponse, error) {
	id, err := rpcarg.ID("id", req.GetId())
	if err != nil {
		return nil, err
	}
	res := &cretov1.GetCustomerResponse{}
	return res, s.view(ctx, req.GetTenant(), func(v ledger.View, info *cretov1.ReadInfo) error {
		b, since, ok := LookupCustomer(v, id, indexOf(req.Index))
		if !ok {
			return ErrNotFound
		}
		res.Read, res.Customer = info, customerProto(b, since)
		res.Terms = termsProto(LookupTerms(v, id, indexOf(req.Index)))
		for _, h := range ListHeld(v, id) {
			res.Held = append(res.Held, &cretov1.HeldAccount{
				Account: h.Account[:], ExternalId: h.External[:], FirstIndex: h.First, LastIndex: h.Last, Events: h.Events, AssignedIndex: h.Assigned,
			})
		}
		return nil
	})
}

// ListPlans pages through the plans.
func (s *service) ListPlans(ctx context.Context, req *cretov1.ListPlansRequest) (*cretov1.ListPlansResponse, error) {
	limit := rpcarg.PageSize(req.GetPageSize())
	after, err := rpcarg.HexCursor(req.GetCursor(), kind.MaxMeterSize)
	if err != nil {
		return nil, err
	}
	res := &cretov1.ListPlansResponse{}
	return res, s.view(ctx, req.GetTenant(), func(v ledger.View, info *cretov1.ReadInfo) error {
		var next []byte
		res.Plans, next = latest(v, plans, after, limit, func(_ []byte, since uint64, b *kind.PlanBody) (*cretov1.Plan, bool) {
			return planProto(b, since), true
		})
		res.Read, res.NextCursor = info, hex.EncodeToString(next)
		return nil
	})
}

func planProto(b *kind.PlanBody, since uint64) *cretov1.Plan {
	out := &cretov1.Plan{Name: b.Name, Version: b.Version, Currency: b.Currency, Months: uint32(b.Months), SinceIndex: since}
	if b.Book != (nhi.Digest{}) {
		out.Book = b.Book[:]
	}
	for _, f := range b.Fees {
		out.Fees = append(out.Fees, &cretov1.Fee{Name: f.Name, Amount: f.Amount, Once: f.Once, Arrears: f.Arrears})
	}
	for _, i := range b.Included {
		out.Included = append(out.Included, &cretov1.Quantity{Meter: i.Meter, N: i.Amount})
		if i.Unlimited {
			out.Unlimited = append(out.Unlimited, i.Meter)
		}
	}
	return out
}

// GetPlan returns a plan.
func (s *service) GetPlan(ctx context.Context, req *cretov1.GetPlanRequest) (*cretov1.GetPlanResponse, error) {
	res := &cretov1.GetPlanResponse{}
	return res, s.view(ctx, req.GetTenant(), func(v ledger.View, info *cretov1.ReadInfo) error {
		b, since, ok := LookupPlan(v, req.GetName(), indexOf(req.Index))
		if !ok {
			return ErrNotFound
		}
		res.Read, res.Plan = info, planProto(b, since)
		return nil
	})
}

// ListSubscriptions pages through subscriptions.
func (s *service) ListSubscriptions(ctx context.Context, req *cretov1.ListSubscriptionsRequest) (*cretov1.ListSubscriptionsResponse, error) {
	limit := rpcarg.PageSize(req.GetPageSize())
	after, err := rpcarg.HexCursor(req.GetCursor(), kind.MaxMeterSize)
	if err != nil {
		return nil, err
	}
	var of nhi.ID
	if len(req.GetCustomer()) > 0 {
		if of, err = rpcarg.ID("customer", req.GetCustomer()); err != nil {
			return nil, err
		}
	}
	res := &cretov1.ListSubscriptionsResponse{}
	return res, s.view(ctx, req.GetTenant(), func(v ledger.View, info *cretov1.ReadInfo) error {
		var next []byte
		res.Subscriptions, next = latest(v, subscriptions, after, limit, func(id []byte, since uint64, last *Subscription) (*cretov1.Subscription, bool) {
			if !of.IsZero() && last.Customer != of {
				return nil, false
			}
			return s.subscriptionProto(v, nhi.ID(id), since, last, info.GetTimeNs()), true
		})
		res.Read, res.NextCursor = info, hex.EncodeToString(next)
		return nil
	})
}

// subscriptionProto shows what holds at a time, and what is to come.
func (s *service) subscriptionProto(v ledger.View, id nhi.ID, lastIndex uint64, last *Subscription, at int64) *cretov1.Subscription {
	now, since, begun := InForce(v, id, versions.Latest, at)
	if !begun {
		now, since = last, lastIndex
	}
	out := &cretov1.Subscription{
		Id: id[:], Customer: now.Customer[:], Account: now.Account[:], Plan: now.Plan, PlanIndex: now.PlanLeaf, Anchor: uint32(now.Anchor),
		StartNs: now.Start, TrialEndNs: now.TrialEnd, Standing: now.Standing.String(), SinceIndex: since,
	}
	if last.External != (nhi.Digest{}) { // changes at once
		out.ExternalId = last.External[:]
	}
	if !begun {
		out.Standing = "pending"
	} else if lastIndex != since {
		out.NextIndex, out.NextFromNs = lastIndex, last.From
	}
	customer, _, known := LookupCustomer(v, now.Customer, versions.Latest)
	plan, _, priced := LookupPlan(v, now.Plan, now.PlanLeaf)
	if known && priced {
		if loc, ok := s.customers.meter.Location(v, zoneOf(v, customer)); ok {
			p := now.PeriodAt(loc, plan.Months, at)
			out.PeriodStartNs, out.PeriodEndNs = p.Start, p.End
		}
	}
	return out
}

// ResolvePayer returns who pays.
func (s *service) ResolvePayer(ctx context.Context, req *cretov1.ResolvePayerRequest) (*cretov1.ResolvePayerResponse, error) {
	res := &cretov1.ResolvePayerResponse{}
	return res, s.view(ctx, req.GetTenant(), func(v ledger.View, info *cretov1.ReadInfo) error {
		var p Payer
		var ok bool
		index, tenant := indexOf(req.Index), v.Tenant().ID
		switch of := req.GetOf().(type) {
		case *cretov1.ResolvePayerRequest_Account:
			account, err := rpcarg.ID("account", of.Account)
			if err != nil {
				return err
			}
			p, ok = PayerOf(v, account, index)
		case *cretov1.ResolvePayerRequest_ExternalSubscriptionId:
			p, ok = Resolve(v, kind.External(tenant, kind.ExternalSubscription, of.ExternalSubscriptionId), index)
		case *cretov1.ResolvePayerRequest_ExternalCustomerId:
			p, ok = Resolve(v, kind.External(tenant, kind.ExternalCustomer, of.ExternalCustomerId), index)
		default:
			return status.Error(codes.InvalidArgument, "an account or an external ID is required")
		}
		if !ok {
			return ErrNobody
		}
		res.Read, res.Customer, res.Account = info, p.Customer[:], p.Account[:]
		if !p.Subscription.IsZero() {
			res.Subscription = p.Subscription[:]
		}
		return nil
	})
}

// ListUnassigned pages through the ids that nobody knows.
func (s *service) ListUnassigned(ctx context.Context, req *cretov1.ListUnassignedRequest) (*cretov1.ListUnassignedResponse, error) {
	limit := rpcarg.PageSize(req.GetPageSize())
	after, err := rpcarg.HexCursor(req.GetCursor(), kind.MaxMeterSize)
	if err != nil {
		return nil, err
	}
	res := &cretov1.ListUnassignedResponse{}
	return res, s.view(ctx, req.GetTenant(), func(v ledger.View, info *cretov1.ReadInfo) error {
		list, more := []UnassignedID(nil), false
		if req.ExternalId == nil {
			list, more = ListUnassigned(v, after, limit)
		} else if u, ok := LookupUnassigned(v, nhi.Digest(req.GetExternalId())); ok {
			list = append(list, u)
		}
		res.Read = info
		for i := range list {
			u := &list[i]
			res.Ids = append(res.Ids, &cretov1.UnassignedId{ExternalId: u.External[:], Account: u.Account[:], FirstIndex: u.First, LastIndex: u.Last, Events: u.Events})
		}
		if more {
			res.NextCursor = hex.EncodeToString(list[len(list)-1].External[:])
		}
		return nil
	})
}
