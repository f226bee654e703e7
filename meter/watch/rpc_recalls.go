package watch

import (
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/recall"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// sweepEvery is how often a stream of recalls examines all leases, and tells its caller that it is alive.
const sweepEvery = 5 * time.Second

// WatchRecalls tells a holder which of its leases to give back, until the caller ends it.
func (s *service) WatchRecalls(req *cretov1.WatchRecallsRequest, stream grpc.ServerStreamingServer[cretov1.WatchRecallsResponse]) error {
	h, err := holderOf(req)
	if err != nil {
		return err
	}
	f := s.recalls.Follow(h)
	defer f.Close()
	ctx := stream.Context()
	sweeps := time.NewTicker(sweepEvery)
	defer sweeps.Stop()
	for sweep := true; ; {
		read := cretov1.Consistency_CONSISTENCY_STALE
		if sweep { // a node that is cut off would hear of nothing: it ends the stream, and the caller goes to another
			read = cretov1.Consistency_CONSISTENCY_LINEARIZABLE
			f.Sweep()
		}
		changed := s.logs.Changed(ctx, h.Tenant)
		var again <-chan time.Time
		m := new(cretov1.WatchRecallsResponse)
		err := s.logs.Snapshot(ctx, h.Tenant, read, func(snap *ledger.Snapshot, _ ledger.Tenant, info *cretov1.ReadInfo) error {
			recalls, more, err := f.Look(snap)
			for _, r := range recalls {
				m.Recalls = append(m.Recalls, &cretov1.Recall{LeaseId: r.Lease, Reason: string(r.Reason)})
			}
			if m.Read = info; more {
				again = time.After(0)
			}
			return err
		})
		if err == nil && (sweep || len(m.Recalls) > 0) {
			err = stream.Send(m)
		}
		if err != nil {
			return toStatus(err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(s.rest):
		}
		sweep = false
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-sweeps.C:
			sweep = true
		case <-changed:
		case <-again:
		}
	}
}

func holderOf(req *cretov1.WatchRecallsRequest) (h recall.Holder, err error) {
	if len(req.GetTenant()) != len(h.Tenant) || len(req.GetHolder()) != len(h.ID) || nhi.ID(req.GetHolder()).IsZero() {
		return h, status.Error(codes.InvalidArgument, "tenant or holder is not a valid ID")
	}
	if n := len(req.GetKeyId()); n != 0 && n != len(h.Key) {
		return h, status.Errorf(codes.InvalidArgument, "key_id has %d bytes, want %d", n, len(h.Key))
	}
	h.Tenant, h.ID, h.From = nhi.ID(req.GetTenant()), nhi.ID(req.GetHolder()), req.GetFromLeaseId()
	copy(h.Key[:], req.GetKeyId())
	return h, nil
}
