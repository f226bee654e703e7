package approvalapi

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

var errNoRequest = status.Error(codes.NotFound, oversight.ErrNoApproval.Error())

// DescribeApproval returns a request, once it has changed or the wait is over.
func (s *Service) DescribeApproval(ctx context.Context, req *cretov1.DescribeApprovalRequest) (*cretov1.DescribeApprovalResponse, error) {
	tenant := nhi.ID(req.GetTenant())
	reader := s.cfg.Caller(ctx, tenant)
	deadline := time.NewTimer(time.Duration(req.GetWaitMs()) * time.Millisecond)
	defer deadline.Stop()
	waiting := req.GetWaitMs() > 0
	var policy nhi.Digest // in force at the last read
	// Only the first read is linearizable. Later ones follow what this node applies.
	for c := cretov1.Consistency_CONSISTENCY_LINEARIZABLE; ; c = cretov1.Consistency_CONSISTENCY_STALE {
		changed := s.cfg.Reads.Changed(ctx, tenant)
		var resp *cretov1.DescribeApprovalResponse
		err := s.Read(ctx, tenant, c, func(state *State) error {
			state.TakeTurns(ctx, reader)
			if before := policy; waiting && oversight.Unchanged(state.View, req.GetRequestId(), req.GetKnownComments()) {
				// A request that was void already waits in full, or clients that ignore Voided would spin.
				if policy, _ = oversight.PolicyVersion(state.View); before == (nhi.Digest{}) || before == policy {
					return nil
				}
				if a, _ := oversight.GetApproval(state.View, req.GetRequestId()); !state.Voided(a) {
					return nil
				}
			}
			detail, err := state.Detail(req.GetRequestId(), reader)
			if err != nil {
				return err
			}
			state.addEarlyEscalations(detail)
			resp = &cretov1.DescribeApprovalResponse{Detail: detail, Read: state.Info}
			return nil
		})
		if err != nil {
			return nil, err
		}
		if resp != nil {
			return resp, nil
		}
		select {
		case <-changed:
		case <-deadline.C:
			waiting = false
		case <-ctx.Done():
			return nil, status.FromContextError(ctx.Err()).Err()
		}
	}
}

// Detail returns a request with its texts and names. It has the checkpoint and the credentials in the
// arguments only if reader is the request's agent.
func (s *State) Detail(request uint64, reader nhi.ID) (*cretov1.ApprovalDetail, error) {
	a, ok := oversight.GetApproval(s.View, request)
	if !ok {
		return nil, errNoRequest
	}
	d := s.summary(a)
	d.Names, d.Reason = s.names, s.Reason(a)
	s.addArguments(d, a, reader == a.Agent)
	// Not Snapshot.Event, which would fetch an evicted signature.
	if erased, err := s.snap.Erased(s.Tenant().Slot, a.ID); err != nil {
		return nil, err
	} else if erased != nil {
		leaf, ok := s.Leaf(a.ID)
		d.Erased = ok && len(leaf.Addenda) > 0
	}
	d.Memory = s.memory(a)
	if reader == a.Agent {
		d.Checkpoint = s.Addendum(a.ID, a.Checkpoint)
	}
	if a.Revision != (nhi.Digest{}) {
		d.Revision = a.Revision[:]
	}
	for _, r := range a.Restores {
		d.Restores = append(d.Restores, &cretov1.ApprovalRestore{
			Index: r.Index, CutoffNs: r.Cutoff, Statement: r.Statement[:], Recovered: r.How == ledger.Recovered,
		})
	}
	_, d.Stopped = oversight.Stopped(s.View, a.Members)
	d.Voided = s.Voided(a)
	s.addDelegation(d, a)
	s.addCauses(d, a)
	if !a.Allowed { // an allowed action's caller waits for this answer, and nobody decides on it
		s.AddRun(d, a)
	}
	s.addApprovers(d, a)
	s.addThread(d, a)
	for _, rule := range s.rules(a) {
		d.Rules = append(d.Rules, &cretov1.PolicyRule{Id: rule.ID, Text: rule.Text, Reason: reasonOf(rule)})
	}
	if !a.Owner.IsZero() { // the client's prompt shows only these reasons
		for i, reason := range s.Reasons(a) {
			d.Rules[i].Reason = reason.Sentence
		}
	}
	return d, nil
}

// summary returns the part of a request's detail that needs no decryption.
func (s *State) summary(a *oversight.Approval) *cretov1.ApprovalDetail {
	d := &cretov1.ApprovalDetail{
		Approval: a.Proto(), Outcome: a.Outcome(), Supersedes: a.Supersedes, SupersededBy: a.SupersededBy, ReviewDue: a.ReviewDue,
		Action:      &cretov1.ApprovalAction{Operation: a.Action.Operation, Resource: a.Action.Resource, Run: a.Action.Run, Erasable: a.Action.Erasable()},
		NotBeforeNs: a.Opens, PolicyIndex: a.PolicyIndex, ClaimIndex: a.Claim, ReportIndex: a.Report,
		ConsoleUrl: s.cfg.RequestURL(s.Tenant().ID, a.ID),
	}
	if s.cfg.ConsoleURL != "" {
		d.ShortUrl = s.cfg.ConsoleURL + ShortPath(s.Tenant().ID, a.ID)
	}
	return d
}

func (s *State) addDelegation(d *cretov1.ApprovalDetail, a *oversight.Approval) {
	members := []nhi.ID{a.Agent}
	// A revoked chain no longer resolves, so read it as it was when the request opened.
	if chain, err := registry.ResolveChain(ledger.RegistryView(s.View), a.Link, a.ID); err == nil {
		members, d.Purpose = chain.Members(), chain.Purpose.Label
	}
	for _, id := range members {
		d.Delegation = append(d.Delegation, s.mention(id))
	}
}

func (s *State) addApprovers(d *cretov1.ApprovalDetail, a *oversight.Approval) {
	for i := range a.Chains {
		c := &a.Chains[i]
		for _, id := range kind.Union(c.BreakGlass, c.Chain.Asked(len(c.Steps)-1)) {
			s.mention(id)
		}
	}
	for _, b := range a.Bases {
		d.Bases = append(d.Bases, &cretov1.ApproverBasis{
			Chain: a.Chains[b.Chain].Name, Approver: s.mention(b.Human), Group: b.Group, GroupIndex: b.GroupIndex,
			SubstituteFor: s.mention(b.For), AwayIndex: b.AwayIndex,
		})
	}
}

func (s *State) addThread(d *cretov1.ApprovalDetail, a *oversight.Approval) {
	for _, v := range a.Votes {
		vote := &cretov1.VoteDetail{
			Approver: s.mention(v.Human), Decision: v.Choice.String(), Assurance: v.Assurance.String(), Reason: s.text(v.Index, v.Reason),
			Index: v.Index, TimeNs: v.Time, Counted: v.Counted && v.Withdrawn == 0, Standing: v.Standing, PasskeyIndex: v.Passkey,
			WithdrawnIndex: v.Withdrawn,
		}
		if d.Votes = append(d.Votes, vote); v.Index == a.Denial {
			d.Response = vote.GetReason()
		}
	}
	for _, c := range oversight.Comments(s.View, a.ID) {
		d.Comments = append(d.Comments, &cretov1.ApprovalComment{
			Author: s.mention(c.Author), Text: s.text(c.Index, c.Text), Index: c.Index, TimeNs: c.Time, FromAgent: c.Author == a.Agent,
		})
	}
	if a.Review != 0 {
		d.Review = &cretov1.ApprovalComment{Author: s.mention(a.Reviewer), Text: s.text(a.Review, a.ReviewNote), Index: a.Review}
		if leaf, ok := s.Leaf(a.Review); ok {
			d.Review.TimeNs = leaf.Time
		}
	}
}
