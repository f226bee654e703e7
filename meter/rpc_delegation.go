package meter

import (
	"context"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/scan"
	"github.com/creto-systems/creto/nhi/rpcarg"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// QueryDelegation returns usage along delegation chains.
func (s *service) QueryDelegation(ctx context.Context, req *cretov1.QueryDelegationRequest) (*cretov1.QueryDelegationResponse, error) {
	return s.queryDelegation(ctx, req, nil)
}

// StreamDelegation is QueryDelegation for a window of any size.
func (s *service) StreamDelegation(req *cretov1.QueryDelegationRequest, stream grpc.ServerStreamingServer[cretov1.QueryDelegationResponse]) error {
	news := func(p *cretov1.Progress) *cretov1.QueryDelegationResponse {
		return &cretov1.QueryDelegationResponse{Progress: p}
	}
	return scan.Answer(s.scans, stream, req.GetTenant(), news, func(p scan.Progress) (*cretov1.QueryDelegationResponse, error) {
		return s.queryDelegation(stream.Context(), req, p)
	})
}

func (s *service) queryDelegation(ctx context.Context, req *cretov1.QueryDelegationRequest, progress scan.Progress) (*cretov1.QueryDelegationResponse, error) {
	tenant, err := rpcarg.ID("tenant", req.GetTenant())
	if err != nil {
		return nil, err
	}
	q := UsageQuery{Meter: req.GetMeter(), From: req.GetFromTimeNs(), To: req.GetToTimeNs(), Progress: progress}
	if q.Account, err = rpcarg.OptionalID("account", req.GetAccount()); err != nil {
		return nil, err
	}
	if q.Link, err = parseLink(req.GetLinkId()); err != nil {
		return nil, err
	}
	res := &cretov1.QueryDelegationResponse{}
	err = s.reads.View(ctx, tenant, req.GetConsistency(), func(v ledger.View, info *cretov1.ReadInfo) error {
		rows, exact, err := s.meter.QueryDelegation(v, q, info.GetTimeNs())
		if err != nil {
			return err
		}
		res.Read, res.Exact = info, exact
		for i := range rows {
			res.Rows = append(res.Rows, rows[i].proto())
		}
		return nil
	})
	if err != nil {
		return nil, toStatus(err)
	}
	return res, nil
}

func (d *DelegatedUsage) proto() *cretov1.DelegatedUsage {
	out := &cretov1.DelegatedUsage{
		Issuer: optionalID(d.Issuer), Subject: optionalID(d.Subject), Depth: uint32(d.Depth), Meter: d.Meter,
		Direct: d.Direct, DirectCount: d.Events, Total: d.Total, TotalCount: d.All,
	}
	if !d.Link.IsZero() {
		out.LinkId = d.Link[:]
	}
	if !d.Parent.IsZero() {
		out.Parent = d.Parent[:]
	}
	return out
}
