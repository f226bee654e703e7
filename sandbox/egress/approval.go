package egress

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"google.golang.org/grpc/status"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
)

// approvalWait is how long a connection or request is held for its approvers.
const approvalWait = 20 * time.Second

// A pendingApproval lets all connections to an endpoint share one call of Hooks.Approve.
type pendingApproval struct {
	done    chan struct{}
	refusal *refusal
}

// approve asks for the approval that need demands, and returns nil if it was given.
func (s *Session) approve(ctx context.Context, r *rules, q question, need *refusal) *refusal {
	if s.hooks.Approve == nil {
		return need
	}
	ctx, cancel := context.WithTimeout(ctx, approvalWait+10*time.Second)
	defer cancel()
	fields := r.context(q)
	if q.push != nil {
		q.push.describe(fields)
	}
	parameters, _ := json.Marshal(fields) // strings, integers and booleans
	resp, err := s.hooks.Approve(ctx, &cretov1.ApproveEgressRequest{
		Claim: s.assignment.Claim, Action: q.action, Resource: q.host, Parameters: string(parameters), WaitMs: uint32(approvalWait.Milliseconds()),
	})
	no := *need
	switch no.approval = resp.GetRequestId(); {
	case err != nil:
		no.message += ", but asking for it failed: " + status.Convert(err).Message()
	case resp.GetApproved():
		return nil
	case resp.GetState() == "pending" || resp.GetState() == "approved":
		no.message += fmt.Sprintf("; retry once approval request %d is approved and any hold is over", no.approval)
	default:
		no.outcome = kind.FlowDenied
		no.message += fmt.Sprintf(", and approval request %d is %s", no.approval, resp.GetState())
	}
	return &no
}

// approveConnection asks for an approval that covers the sandbox's later connections to the same endpoint.
func (s *Session) approveConnection(ctx context.Context, r *rules, q question, need *refusal) *refusal {
	s.mu.Lock()
	p, asked := s.asking[q.endpoint]
	if !asked {
		p = &pendingApproval{done: make(chan struct{})}
		s.asking[q.endpoint] = p
	}
	s.mu.Unlock()
	if asked {
		select {
		case <-p.done:
			return p.refusal
		case <-ctx.Done():
			return need
		}
	}
	// Another call may have got the approval since this connection was decided.
	if _, no := r.decide(q, nil); no != nil {
		if p.refusal = s.approve(s.ctx, r, q, need); p.refusal == nil {
			r.approved.Store(q.endpoint, append(need.rules, r.approvedFor(q.endpoint)...))
		}
	}
	s.mu.Lock()
	delete(s.asking, q.endpoint)
	s.mu.Unlock()
	close(p.done)
	return p.refusal
}

// A grant is an allowed connection or request.
type grant struct {
	rules    *rules   // that decided
	policies []string // that permit it
	approved bool     // people approved it or its connection, so the ledger has its request
	// check decides it again under later rules.
	check func(*rules) *refusal
}

// authorize decides a connection or request, holds it for an approval if it needs one, and counts a refusal.
func (s *Session) authorize(ctx context.Context, q question) (*grant, *refusal) {
	r := s.rules.Load()
	asked, satisfied := r, []string(nil)
	decide := func(r *rules) ([]string, *refusal) {
		if r.approved != asked.approved { // the soft policies have changed
			return r.decide(q, nil)
		}
		return r.decide(q, satisfied)
	}
	policies, no := decide(r)
	if no != nil && no.outcome == kind.FlowNeedsApproval {
		if q.action == kind.ActionConnect {
			no = s.approveConnection(ctx, r, q, no)
		} else {
			satisfied = no.rules
			no = s.approve(ctx, r, q, no)
		}
		if no == nil {
			r = s.rules.Load()
			policies, no = decide(r)
		}
	}
	if no != nil {
		s.refuse(r, q, no)
		return nil, no
	}
	return &grant{
		rules: r, policies: policies, approved: len(satisfied)+len(r.approvedFor(q.endpoint)) > 0,
		check: func(r *rules) *refusal { _, no := decide(r); return no },
	}, nil
}
