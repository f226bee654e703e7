package billing

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/rpcarg"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// ListPayers returns who pays for what some sources have used.
func (s *service) ListPayers(ctx context.Context, req *cretov1.ListPayersRequest) (*cretov1.ListPayersResponse, error) {
	var list []Source
	for _, r := range req.GetSources() {
		named := 0
		for _, is := range [...]bool{len(r.GetAccount()) == len(nhi.ID{}), len(r.GetExternalId()) == len(nhi.Digest{}), r.GetLeaseId() != 0} {
			if is {
				named++
			}
		}
		if named != 1 || len(list) == rpcarg.MaxPageSize {
			return nil, status.Error(codes.InvalidArgument, "at most 1,000 sources are allowed, each with exactly one of account, external ID or lease")
		}
		source := Source{Last: r.GetLastIndex(), Lease: r.GetLeaseId()}
		copy(source.Account[:], r.GetAccount())
		copy(source.External[:], r.GetExternalId())
		list = append(list, source)
	}
	res := &cretov1.ListPayersResponse{}
	err := s.view(ctx, req.GetTenant(), func(v ledger.View, info *cretov1.ReadInfo) error {
		res.Read = info
		for _, source := range list {
			who, free := PayerFor(v, source, req.GetEndIndex())
			p := &cretov1.UsagePayer{SinceIndex: who.Since}
			if !who.Customer.IsZero() {
				p.Customer, p.FromNs, p.TrialNs = who.Customer[:], free.End, free.Start
				if source.External != (nhi.Digest{}) {
					p.Account = who.Account[:]
				} else if source.Lease != 0 {
					l, _ := meter.LookupLease(v, source.Lease) // it has a payer, so it is known
					p.Account = l.Account[:]
				}
			}
			res.Payers = append(res.Payers, p)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return res, nil
}

// ListFees returns what a subscription costs, whatever is used. Of the time that is still to come it says nothing.
func (s *service) ListFees(ctx context.Context, req *cretov1.ListFeesRequest) (*cretov1.ListFeesResponse, error) {
	if len(req.GetSubscription()) != len(nhi.ID{}) || req.GetFromNs() < 0 {
		return nil, status.Error(codes.InvalidArgument, "subscription must be 16 bytes, and the start time must not be before 1970")
	}
	id := nhi.ID(req.GetSubscription())
	res := &cretov1.ListFeesResponse{}
	err := s.view(ctx, req.GetTenant(), func(v ledger.View, info *cretov1.ReadInfo) error {
		sub, _, ok := customer.InForce(v, id, versions.Latest, Forever)
		if !ok {
			return ErrNotFound
		}
		payer, _, ok := customer.LookupCustomer(v, sub.Customer, versions.Latest)
		if !ok {
			return ErrNotFound
		}
		zone := payer.Zone
		if zone == "" {
			zone = v.Tenant().Zone
		}
		loc, ok := s.meter.Location(v, zone)
		if !ok {
			return status.Error(codes.FailedPrecondition, "the system log has no rules for the customer's time zone")
		}
		d := DuesOf(v, loc, id, req.GetFromNs(), min(req.GetToNs(), info.GetTimeNs()))
		res.Read = info
		if d.Book != (nhi.Digest{}) {
			res.Book = d.Book[:]
		}
		for _, f := range d.Fees {
			res.Fees = append(res.Fees, &cretov1.DueFee{
				Plan: f.Plan, Name: f.Fee.Name, Amount: f.Fee.Amount, Days: uint32(f.Days), OfDays: uint32(f.Of), FromNs: f.From, ToNs: f.To, Refund: f.Refund,
			})
		}
		for _, i := range d.Included {
			res.Included = append(res.Included, &cretov1.Quantity{Meter: i.Meter, N: i.Amount})
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return res, nil
}
