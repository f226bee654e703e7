package stripe

import (
	"context"
	"encoding/hex"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/rpcarg"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const maxCursor = 64 // bytes

// RegisterService registers StripeService, which answers from reads. It offers no writes: those are signed events.
func (s *Stripe) RegisterService(r grpc.ServiceRegistrar, reads meter.Reads) {
	cretov1.RegisterStripeServiceServer(r, &service{reads: reads})
}

type service struct {
	cretov1.UnsafeStripeServiceServer
	reads meter.Reads
}

var _ cretov1.StripeServiceServer = (*service)(nil)

func (s *service) view(ctx context.Context, tenant []byte, fn func(v ledger.View, info *cretov1.ReadInfo) error) error {
	id, err := rpcarg.ID("tenant", tenant)
	if err != nil {
		return err
	}
	return s.reads.View(ctx, id, cretov1.Consistency_CONSISTENCY_UNSPECIFIED, fn)
}

// GetStripe returns what is handed over, and how far that has come.
func (s *service) GetStripe(ctx context.Context, req *cretov1.GetStripeRequest) (*cretov1.GetStripeResponse, error) {
	res := &cretov1.GetStripeResponse{}
	return res, s.view(ctx, req.GetTenant(), func(v ledger.View, info *cretov1.ReadInfo) error {
		res.Read = info
		out, ok := LookupOutbox(v)
		if !ok {
			return nil
		}
		res.NextIndex, res.BatchIndex, res.BatchTimeNs, res.Problems = out.Next, out.Batch, out.Begun, out.Problems
		conn, since, _ := LookupConnection(v, versions.Latest)
		res.SinceIndex = since
		for _, m := range conn.Meters {
			res.Meters = append(res.Meters, &cretov1.StripeMeter{Meter: m.Meter, EventName: m.Event})
		}
		for _, f := range conn.Features {
			res.Features = append(res.Features, &cretov1.StripeFeature{LookupKey: f.Key, Meter: f.Meter, Period: f.Period.String(), Limit: f.Limit})
		}
		return nil
	})
}

// ListStripeCustomers pages through the customers that are some at Stripe.
func (s *service) ListStripeCustomers(ctx context.Context, req *cretov1.ListStripeCustomersRequest) (*cretov1.ListStripeCustomersResponse, error) {
	limit := rpcarg.PageSize(req.GetPageSize())
	after, err := rpcarg.HexCursor(req.GetCursor(), maxCursor)
	if err != nil {
		return nil, err
	}
	res := &cretov1.ListStripeCustomersResponse{}
	return res, s.view(ctx, req.GetTenant(), func(v ledger.View, info *cretov1.ReadInfo) error {
		res.Read = info
		conn, since, _ := LookupConnection(v, versions.Latest)
		table := TableEntitlement
		if req.GetPaymentsOnly() {
			table = tablePayer
		}
		v.Scan(table, nil, after, false, func(key, value []byte) bool {
			if string(key) == string(after) {
				return true
			}
			if len(res.Customers) >= limit {
				res.NextCursor = hex.EncodeToString(res.Customers[limit-1].Customer)
				return false
			}
			id := nhi.ID(key)
			if table == tablePayer {
				res.Customers = append(res.Customers, &cretov1.StripeCustomer{Customer: id[:], StripeId: string(value)})
				return true
			}
			e := rows.Decode[Entitlement](TableEntitlement, key, value)
			at, _, _ := LookupCustomer(v, id, versions.Latest)
			res.Customers = append(res.Customers, &cretov1.StripeCustomer{
				Customer: id[:], StripeId: at, Features: e.Features, Waiting: e.because(conn, since) != 0, Problem: e.Problem,
			})
			return true
		})
		return nil
	})
}

// ListStripeProblems pages through what nobody has resolved.
func (s *service) ListStripeProblems(ctx context.Context, req *cretov1.ListStripeProblemsRequest) (*cretov1.ListStripeProblemsResponse, error) {
	limit := rpcarg.PageSize(req.GetPageSize())
	after, err := rpcarg.HexCursor(req.GetCursor(), maxCursor)
	if err != nil {
		return nil, err
	}
	res := &cretov1.ListStripeProblemsResponse{}
	return res, s.view(ctx, req.GetTenant(), func(v ledger.View, info *cretov1.ReadInfo) error {
		list, next := ListProblems(v, after, limit)
		res.Read, res.NextCursor = info, hex.EncodeToString(next)
		for i := range list {
			res.Problems = append(res.Problems, problemProto(&list[i]))
		}
		return nil
	})
}

func problemProto(p *Problem) *cretov1.StripeProblem {
	out := &cretov1.StripeProblem{Index: p.Leaf, Place: uint32(p.Place), Reason: p.Reason, Identifier: p.Identifier, Events: p.Events}
	if l := p.Line; l != nil {
		out.Customer, out.StripeId, out.EventName, out.Value, out.TimeNs, out.Cancels = l.Customer[:], l.Stripe, l.Event, l.Value, l.Time*1e9, l.Cancels
	}
	return out
}
