package meter

import (
	"context"
	"errors"
	"math"
	"strconv"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/scan"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/rpcarg"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Reads opens the state that a query is answered from. Whether the caller may see the tenant was decided before.
type Reads interface {
	// View calls fn with the state of a tenant: linearizable unless the request asks for a stale read. info says which, and
	// as of when; v ends with the call. Errors of fn are returned as they are.
	View(ctx context.Context, tenant nhi.ID, c cretov1.Consistency, fn func(v ledger.View, info *cretov1.ReadInfo) error) error
}

// RegisterService registers MeterService, which answers from reads. It offers no writes: those are signed events.
func (m *Meter) RegisterService(r grpc.ServiceRegistrar, reads Reads, scans *scan.Queue) {
	cretov1.RegisterMeterServiceServer(r, &service{meter: m, reads: reads, scans: scans})
}

type service struct {
	cretov1.UnsafeMeterServiceServer
	meter *Meter
	reads Reads
	scans *scan.Queue
}

var _ cretov1.MeterServiceServer = (*service)(nil)

// toStatus is the one table from the errors of queries to gRPC codes.
func toStatus(err error) error {
	var bad *kind.InvalidError
	switch {
	case errors.As(err, &bad):
		return status.Error(codes.InvalidArgument, bad.Error())
	case errors.Is(err, ErrNoAccount):
		return status.Error(codes.NotFound, ErrNoAccount.Error())
	case errors.Is(err, ErrNoLink):
		return status.Error(codes.NotFound, ErrNoLink.Error())
	case errors.Is(err, ErrNoLease):
		return status.Error(codes.NotFound, ErrNoLease.Error())
	case errors.Is(err, ErrTooWide):
		return status.Error(codes.OutOfRange, ErrTooWide.Error())
	case errors.Is(err, ErrNoZone):
		return status.Error(codes.FailedPrecondition, ErrNoZone.Error())
	}
	return err
}

// GetQuota returns every counter that a spend at the account would touch.
func (s *service) GetQuota(ctx context.Context, req *cretov1.GetQuotaRequest) (*cretov1.GetQuotaResponse, error) {
	tenant, err := rpcarg.ID("tenant", req.GetTenant())
	if err != nil {
		return nil, err
	}
	account, err := rpcarg.ID("account", req.GetAccount())
	if err != nil {
		return nil, err
	}
	link, err := parseLink(req.GetLinkId())
	if err != nil {
		return nil, err
	}
	if req.GetMeter() != "" {
		if err := kind.CheckMeter(req.GetMeter()); err != nil {
			return nil, toStatus(err)
		}
	}
	res := &cretov1.GetQuotaResponse{}
	err = s.reads.View(ctx, tenant, req.GetConsistency(), func(v ledger.View, info *cretov1.ReadInfo) error {
		counters, err := s.meter.QueryQuota(v, account, req.GetMeter(), link, info.GetTimeNs())
		if err != nil {
			return err
		}
		res.Read = info
		for i := range counters {
			res.Counters = append(res.Counters, counters[i].Proto())
		}
		return nil
	})
	if err != nil {
		return nil, toStatus(err)
	}
	return res, nil
}

// Proto is the counter as the API has it.
func (c *Counter) Proto() *cretov1.Counter {
	out := &cretov1.Counter{
		Account: optionalID(c.Account), Meter: c.Meter, Period: c.Quota.Period.Span(c.Quota.Last), Mode: c.Quota.Mode.String(), Limit: c.Limit, LimitSet: c.Quota.Limit,
		Charged: c.Charged, Open: c.Open, Excess: c.Excess, Over: c.Over, Remaining: c.Remaining, PeriodStartNs: c.Start,
	}
	if c.Link != (nhi.LinkID{}) {
		out.LinkId = c.Link[:]
	}
	if c.End != math.MaxInt64 {
		out.ResetsAtNs = c.End // 0 = never
	}
	out.Carried, out.Earlier, out.Burst, out.Each, out.Beyond = c.Carried, c.Earlier, c.Quota.Burst, c.Quota.Each, c.Quota.Beyond
	out.Anchor, out.Carry, out.CarryLeast, out.FromAbove = uint32(c.Quota.Anchor), c.Quota.Carry.Max, c.Quota.Carry.Min, c.FromAbove
	if c.Quota.Mode == kind.Observe {
		out.UntilNs = c.Quota.Until
	}
	for _, t := range c.Quota.Thresholds {
		out.Thresholds = append(out.Thresholds, uint32(t))
	}
	for i := range c.Credits {
		k := &c.Credits[i]
		out.Credits = append(out.Credits, &cretov1.Credit{
			Index: k.Index, Amount: k.Amount, Left: k.Left, ExpiresNs: k.Expires, Priority: uint32(k.Priority), Who: k.Who[:],
		})
	}
	for i := range c.Shares {
		s := &c.Shares[i]
		out.Shares = append(out.Shares, &cretov1.Share{Account: s.Account[:], Amount: s.Amount, Used: s.Used})
	}
	for i := range c.Quota.Raises {
		r := &c.Quota.Raises[i]
		out.Raises = append(out.Raises, &cretov1.Raise{
			By: r.By, UntilNs: r.Until, Who: r.Who[:], Reason: r.Reason, Index: r.Index, ApprovalRequestId: r.Approval,
		})
	}
	return out
}

// QueryUsage returns exact sums and counts.
func (s *service) QueryUsage(ctx context.Context, req *cretov1.QueryUsageRequest) (*cretov1.QueryUsageResponse, error) {
	return s.queryUsage(ctx, req, nil)
}

// StreamUsage is QueryUsage for a window of any size.
func (s *service) StreamUsage(req *cretov1.QueryUsageRequest, stream grpc.ServerStreamingServer[cretov1.QueryUsageResponse]) error {
	news := func(p *cretov1.Progress) *cretov1.QueryUsageResponse { return &cretov1.QueryUsageResponse{Progress: p} }
	return scan.Answer(s.scans, stream, req.GetTenant(), news, func(p scan.Progress) (*cretov1.QueryUsageResponse, error) {
		return s.queryUsage(stream.Context(), req, p)
	})
}

func (s *service) queryUsage(ctx context.Context, req *cretov1.QueryUsageRequest, progress scan.Progress) (*cretov1.QueryUsageResponse, error) {
	tenant, err := rpcarg.ID("tenant", req.GetTenant())
	if err != nil {
		return nil, err
	}
	q := UsageQuery{Meter: req.GetMeter(), From: req.GetFromTimeNs(), To: req.GetToTimeNs(), Imported: req.GetImported(), Progress: progress}
	if q.Account, err = rpcarg.OptionalID("account", req.GetAccount()); err != nil {
		return nil, err
	}
	if q.Agent, err = rpcarg.OptionalID("agent", req.GetAgent()); err != nil {
		return nil, err
	}
	if q.Owner, err = rpcarg.OptionalID("owner", req.GetOwner()); err != nil {
		return nil, err
	}
	if q.Link, err = parseLink(req.GetLinkId()); err != nil {
		return nil, err
	}
	if req.GetWindow() != "" {
		var ok bool
		if q.Window, ok = kind.ParsePeriod(req.GetWindow()); !ok {
			return nil, status.Error(codes.InvalidArgument, "window is neither hour nor day")
		}
	}
	for _, g := range req.GetGroupBy() {
		switch g {
		case "account":
			q.ByAccount = true
		case "agent":
			q.ByAgent = true
		case "link":
			q.ByLink = true
		case "meter": // sums of different meters are never added up, so this says nothing new
		default:
			return nil, status.Error(codes.InvalidArgument, "group_by must be one of account, agent, meter, link")
		}
	}
	res := &cretov1.QueryUsageResponse{}
	err = s.reads.View(ctx, tenant, req.GetConsistency(), func(v ledger.View, info *cretov1.ReadInfo) error {
		u, err := s.meter.QueryUsage(v, q, info.GetTimeNs())
		if err != nil {
			return err
		}
		res.Read, res.Exact = info, u.Exact
		for i := range u.Rows {
			res.Rows = append(res.Rows, u.Rows[i].proto())
		}
		return nil
	})
	if err != nil {
		return nil, toStatus(err)
	}
	return res, nil
}

func (r *UsageRow) proto() *cretov1.UsageRow {
	out := &cretov1.UsageRow{
		FromTimeNs: r.From, ToTimeNs: r.To, Account: optionalID(r.Account), Agent: optionalID(r.Agent), Meter: r.Meter, Sum: r.Sum, Count: r.Count,
	}
	if r.Link != (nhi.LinkID{}) {
		out.LinkId = r.Link[:]
	}
	return out
}

// ListAccounts pages through the account tree. The cursor is the id of the last account of the page before.
func (s *service) ListAccounts(ctx context.Context, req *cretov1.ListAccountsRequest) (*cretov1.ListAccountsResponse, error) {
	tenant, err := rpcarg.ID("tenant", req.GetTenant())
	if err != nil {
		return nil, err
	}
	var after nhi.ID
	if req.GetCursor() != "" {
		if after, err = nhi.ParseID(req.GetCursor()); err != nil {
			return nil, rpcarg.ErrCursor
		}
	}
	size := rpcarg.PageSize(req.GetPageSize())
	res := &cretov1.ListAccountsResponse{}
	err = s.reads.View(ctx, tenant, cretov1.Consistency_CONSISTENCY_UNSPECIFIED, func(v ledger.View, info *cretov1.ReadInfo) error {
		accounts, more := ListAccounts(v, after, size)
		res.Read = info
		for _, a := range accounts {
			res.Accounts = append(res.Accounts, &cretov1.Account{
				Id: a.ID[:], Parent: optionalID(a.Parent), Type: a.Type, Depth: uint32(a.Depth), CreatedIndex: a.Created, ClosedIndex: a.Closed,
			})
		}
		if more {
			res.NextCursor = accounts[len(accounts)-1].ID.String()
		}
		return nil
	})
	if err != nil {
		return nil, toStatus(err)
	}
	return res, nil
}

// GetLease returns a lease.
func (s *service) GetLease(ctx context.Context, req *cretov1.GetLeaseRequest) (*cretov1.GetLeaseResponse, error) {
	tenant, err := rpcarg.ID("tenant", req.GetTenant())
	if err != nil {
		return nil, err
	}
	res := &cretov1.GetLeaseResponse{}
	err = s.reads.View(ctx, tenant, cretov1.Consistency_CONSISTENCY_UNSPECIFIED, func(v ledger.View, info *cretov1.ReadInfo) error {
		l, ok := LookupLease(v, req.GetLeaseId())
		if !ok {
			return ErrNoLease
		}
		res = &cretov1.GetLeaseResponse{
			LeaseId: l.ID, Account: l.Account[:], Meter: l.Meter, Holder: l.Holder[:], Granted: l.Granted, Settled: l.Settled,
			OverClaim: l.Over, ExpiresNs: l.Expires, State: l.State.String(), Read: info,
		}
		return nil
	})
	if err != nil {
		return nil, toStatus(err)
	}
	return res, nil
}

// ListReservations pages through the leases that hold units. The cursor is the ID to continue at.
func (s *service) ListReservations(ctx context.Context, req *cretov1.ListReservationsRequest) (*cretov1.ListReservationsResponse, error) {
	tenant, err := rpcarg.ID("tenant", req.GetTenant())
	if err != nil {
		return nil, err
	}
	var from uint64
	if req.GetCursor() != "" {
		if from, err = strconv.ParseUint(req.GetCursor(), 10, 64); err != nil {
			return nil, rpcarg.ErrCursor
		}
	}
	res := &cretov1.ListReservationsResponse{}
	err = s.reads.View(ctx, tenant, cretov1.Consistency_CONSISTENCY_UNSPECIFIED, func(v ledger.View, info *cretov1.ReadInfo) error {
		leases, next := HeldLeases(v, from, rpcarg.PageSize(req.GetPageSize()))
		res.Read = info
		for _, l := range leases {
			res.Reservations = append(res.Reservations, &cretov1.HeldReservation{
				Id: l.ID, Holder: l.Holder[:], Account: l.Account[:], Meter: l.Meter, Held: l.Held(), GrantedAtNs: l.GrantedAt, ExpiresNs: l.Expires,
			})
		}
		if next != 0 {
			res.NextCursor = strconv.FormatUint(next, 10)
		}
		return nil
	})
	if err != nil {
		return nil, toStatus(err)
	}
	return res, nil
}

func parseLink(b []byte) (nhi.LinkID, error) {
	if len(b) == 0 {
		return nhi.LinkID{}, nil
	}
	if len(b) != len(nhi.LinkID{}) {
		return nhi.LinkID{}, status.Errorf(codes.InvalidArgument, "link_id has %d bytes, want %d", len(b), len(nhi.LinkID{}))
	}
	return nhi.LinkID(b), nil
}

func optionalID(id nhi.ID) []byte {
	if id.IsZero() {
		return nil
	}
	return id[:]
}
