package report

import (
	"context"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Health is what any member of a tenant may know about the cluster. It has no addresses, no node
// IDs and nothing about other tenants.
type Health struct {
	LeaderKnown bool
	Voters      int
	// Reachable and Tolerance come from the leader, and are valid only if VotersKnown is set.
	VotersKnown          bool
	Reachable, Tolerance int
	TimeQuality          string
	Test                 bool
	Level, LevelOfBinary uint32
	Checkpoint           uint64 // the last published one

	// The tenant's events, and how many of them the checkpoint covers. Events is 0 if the viewer's
	// roles cannot read them.
	Events, Published uint64
}

// Healthy reports whether nothing needs an operator's attention.
func (h *Health) Healthy() bool {
	return h.LeaderKnown && h.VotersKnown && h.Reachable == h.Voters && h.TimeReliable()
}

// TimeReliable reports whether commit times are as good as the cluster can make them.
func (h *Health) TimeReliable() bool { return h.TimeQuality != "STALE" && h.TimeQuality != "TAINTED" }

// Health selects from a node's status, and adds the size of the tenant's log.
func (r *Reader) Health(ctx context.Context, s *cretov1.StatusResponse) (*Health, error) {
	h := &Health{
		LeaderKnown: s.GetLeaderId() != "", VotersKnown: true, Tolerance: int(s.GetFailureTolerance()), Test: s.GetTest(),
		TimeQuality: strings.TrimSuffix(s.GetTimeQuality(), " TEST"),
		Level:       s.GetActiveLevel(), LevelOfBinary: s.GetSupportedLevel(), Checkpoint: s.GetPublishedEpoch(),
	}
	for _, m := range s.GetMembers() {
		if m.GetVoter() {
			h.Voters++
			if h.VotersKnown = h.VotersKnown && m.GetKnown(); m.GetHealthy() {
				h.Reachable++
			}
		}
	}
	heads, err := cretov1.NewLedgerServiceClient(r.conn).GetHeads(ctx, &cretov1.GetHeadsRequest{Tenant: r.tenant[:]})
	if c := status.Code(err); c != codes.OK && c != codes.PermissionDenied && c != codes.NotFound {
		return nil, err
	}
	h.Events, h.Published = heads.GetTreeSize(), heads.GetPublishedTreeSize()
	return h, nil
}
