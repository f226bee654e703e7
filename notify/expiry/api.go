package expiry

import (
	"context"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// maxReturned is how many members a group in a response lists.
const maxReturned = 1000

// Reads opens the state of a tenant.
type Reads interface {
	View(ctx context.Context, tenant nhi.ID, c cretov1.Consistency, fn func(ledger.View, *cretov1.ReadInfo) error) error
}

type server struct {
	cretov1.UnsafeExpiryServiceServer
	reads Reads
	list  names.RosterFunc
	now   func() int64
	turn  chan struct{} // a survey reads all identities and tokens, so one runs at a time
}

// NewServer returns the ExpiryService. now is the node's clock in Unix nanoseconds.
func NewServer(reads Reads, roster names.RosterFunc, now func() int64) cretov1.ExpiryServiceServer {
	return &server{reads: reads, list: roster, now: now, turn: make(chan struct{}, 1)}
}

// ListExpiring surveys a tenant.
func (s *server) ListExpiring(ctx context.Context, req *cretov1.ListExpiringRequest) (*cretov1.ListExpiringResponse, error) {
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	roster, _ := s.list(ctx, nhi.ID(req.GetTenant())) // without one, the survey reads every identity
	resp := new(cretov1.ListExpiringResponse)
	return resp, s.reads.View(ctx, nhi.ID(req.GetTenant()), cretov1.Consistency_CONSISTENCY_LINEARIZABLE, func(v ledger.View, info *cretov1.ReadInfo) error {
		r, err := Survey(ctx, v, max(info.GetTimeNs(), s.now()), roster)
		if err != nil {
			return err
		}
		resp.Read, resp.NowNs, resp.Gateways = info, r.Now, toMessages(r.Gateways)
		for _, g := range r.Groups(maxReturned) {
			resp.Groups = append(resp.Groups, &cretov1.ExpiryGroup{Kind: string(g.Kind), Stage: string(g.Stage), Count: g.Count, First: toMessages(g.First)})
		}
		return nil
	})
}

// Listing is a survey as a client receives it.
type Listing struct {
	Now      int64 // ns
	Groups   []Group
	Gateways []Member // as in Report
}

// List asks a node to survey a tenant.
func List(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) (Listing, error) {
	resp, err := cretov1.NewExpiryServiceClient(conn).ListExpiring(ctx, &cretov1.ListExpiringRequest{Tenant: tenant[:]})
	l := Listing{Now: resp.GetNowNs(), Gateways: fromMessages(resp.GetGateways())}
	for _, g := range resp.GetGroups() {
		l.Groups = append(l.Groups, Group{Kind(g.GetKind()), Stage(g.GetStage()), g.GetCount(), fromMessages(g.GetFirst())})
	}
	return l, err
}

func toMessages(members []Member) (out []*cretov1.AccessEnd) {
	for _, m := range members {
		out = append(out, &cretov1.AccessEnd{Id: m.ID, EndsNs: m.Ends, RegisteredIndex: m.Registered})
	}
	return out
}

func fromMessages(messages []*cretov1.AccessEnd) (out []Member) {
	for _, m := range messages {
		out = append(out, Member{m.GetId(), m.GetEndsNs(), m.GetRegisteredIndex()})
	}
	return out
}
