package approvalapi

import (
	"context"
	"math"
	"slices"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// GetControls returns kill switches, standing grants and due reviews.
func (s *Service) GetControls(ctx context.Context, req *cretov1.GetControlsRequest) (resp *cretov1.GetControlsResponse, err error) {
	err = s.Current(ctx, nhi.ID(req.GetTenant()), func(state *State) error {
		resp = state.Controls(s.cfg.Member(ctx))
		return nil
	})
	return resp, err
}

// Controls returns the controls that concern a member, or all of them if member is zero.
func (s *State) Controls(member nhi.ID) *cretov1.GetControlsResponse {
	resp := &cretov1.GetControlsResponse{Names: s.names, Read: s.Info}
	for _, stop := range s.Stops(member, pageSize) {
		reason := s.text(stop.Index, stop.Reason)
		if stop.By.IsZero() {
			reason = "set by a restore; clear it once revocations, spend and approvals are checked"
		}
		resp.KillSwitches = append(resp.KillSwitches, &cretov1.KillSwitch{
			Agent: s.mention(stop.Agent), SetBy: s.mention(stop.By), Reason: reason, Index: stop.Index, TimeNs: stop.Time,
		})
	}
	listed := make(map[bool]int) // by Always, so that neither kind crowds out the other
	for _, g := range oversight.StandingGrants(s.View, nhi.ID{}, math.MaxInt) {
		if listed[g.Terms.Always] < pageSize && (member.IsZero() || g.Human == member || !g.Terms.Always && s.owns(member, g.Terms.Agent)) {
			listed[g.Terms.Always]++
			restore, _ := g.SuspendedBy(s.View)
			if g.Terms.Always {
				g.End = 0
			}
			resp.StandingGrants = append(resp.StandingGrants, &cretov1.StandingGrant{
				Id: g.ID, Approver: s.mention(g.Human), Assurance: g.Assurance.String(), Agent: s.mention(g.Terms.Agent),
				Operation: g.Terms.Operation, Resource: g.Terms.Resource, Equal: string(g.Terms.Equal), AtMost: string(g.Terms.AtMost),
				Uses: g.Terms.Uses, Used: g.Used, EndsAtNs: g.End, RestoredToNs: restore.Cutoff, Always: g.Terms.Always, Command: s.CommandOf(g),
			})
		}
	}
	resp.ReviewsDue = slices.DeleteFunc(oversight.ReviewsDue(s.View, math.MaxInt), func(id uint64) bool {
		if member.IsZero() {
			return false
		}
		a, ok := oversight.GetApproval(s.View, id)
		return !ok || !a.Involves(member)
	})
	resp.ReviewsDue = resp.ReviewsDue[:min(pageSize, len(resp.ReviewsDue))]
	return resp
}

// Stops returns up to limit kill switches that stop a member's agents, or any if member is zero.
func (s *State) Stops(member nhi.ID, limit int) []oversight.Stop {
	if member.IsZero() {
		return oversight.Stops(s.View, limit)
	}
	stops := slices.DeleteFunc(oversight.Stops(s.View, math.MaxInt), func(stop oversight.Stop) bool {
		return !stop.Agent.IsZero() && stop.Agent != member && !s.owns(member, stop.Agent)
	})
	return stops[:min(limit, len(stops))]
}

func (s *State) owns(person, agent nhi.ID) bool {
	return oversight.OwnsAgent(s.View, person, agent, s.Info.GetTimeNs())
}
