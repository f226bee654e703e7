package sandboxapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	approval "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox"
	"github.com/creto-systems/creto/sandbox/kind"
)

// ApproveEgress asks for approval of a connection or request in the name of the sandbox's agent.
// Calls about the same action share one request until a call uses its approval.
func (s *Service) ApproveEgress(ctx context.Context, req *cretov1.ApproveEgressRequest) (*cretov1.ApproveEgressResponse, error) {
	resp, err := s.approveEgress(ctx, req)
	if errors.Is(err, errVoided) { // the new policy decides; the node has no time for a second wait
		req = proto.CloneOf(req)
		req.WaitMs = 0
		return s.approveEgress(ctx, req)
	}
	return resp, err
}

func (s *Service) approveEgress(ctx context.Context, req *cretov1.ApproveEgressRequest) (*cretov1.ApproveEgressResponse, error) {
	node, ok := s.cfg.Peer(ctx)
	if !ok {
		return nil, errNotNode
	}
	presented, _ := s.cfg.Approvals.Token(ctx, nhi.ID(req.GetTenant())) // nil without one
	var token *registry.Token
	err := s.read(ctx, nhi.ID(req.GetTenant()), current, func(st *state) (err error) {
		if token, err = s.egressToken(st, node, req.GetClaim(), presented); err != nil {
			return err
		}
		if err := checkEgressAction(token.Agent, req); err != nil {
			return status.Error(codes.InvalidArgument, err.Error())
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	cfg := s.cfg.Approvals
	cfg.Token = func(context.Context, nhi.ID) (*registry.Token, error) { return token, nil }
	cfg.Caller = func(context.Context, nhi.ID) nhi.ID { return token.Agent }
	approvals := approvalapi.New(cfg)
	var key string
	err = approvals.Current(ctx, nhi.ID(req.GetTenant()), func(st *approvalapi.State) (err error) {
		key, err = approvalKey(st, token.Agent, req)
		return err
	})
	if err != nil {
		return nil, err
	}
	return useApproval(ctx, approvals, req, key)
}

// egressToken returns the token with which a sandbox on that node asks for approvals. That is the one
// that the node presented, or else the one that created the sandbox.
func (s *Service) egressToken(st *state, node nhi.ID, claim uint64, presented *registry.Token) (*registry.Token, error) {
	i, ok := sandbox.Get(st, claim)
	if !ok || i.Session == nil || i.Node != node || i.Session.Receipt == 0 {
		return nil, errNoSandbox(claim)
	}
	if end := s.cfg.Sandbox.MustEnd(st, claim, s.cfg.Now()); end != "" {
		return nil, errEnded(claim, end, "")
	}
	if i.Session.Run && (presented == nil || sandbox.RunOfToken(st, presented.ID) != claim) {
		return nil, status.Error(codes.Unauthenticated, "the request lacks the run's token for actions")
	}
	if presented != nil && presented.Agent == i.Agent && presented.Link == i.Link && presented.Account == i.Account {
		return presented, nil
	}
	if i.Session.Token == (nhi.Digest{}) {
		return nil, failure(codes.FailedPrecondition, "denied", "sandbox %d was created with a key; create it with a token to use approvals", claim)
	}
	return registry.ResolveToken(ledger.RegistryView(st), i.Session.Token, st.NextIndex())
}

func checkEgressAction(agent nhi.ID, req *cretov1.ApproveEgressRequest) error {
	if req.GetAction() != kind.ActionConnect && req.GetAction() != kind.ActionRequest {
		return fmt.Errorf("the action must be %s or %s", kind.ActionConnect, kind.ActionRequest)
	}
	action, err := approval.NewAction(agent, req.GetAction(), req.GetResource(), "", json.RawMessage(req.GetParameters()))
	if err != nil {
		return err
	}
	if fields, _ := action.Check(); fields[authz.KeySandbox] != int64(req.GetClaim()) || fields["host"] != req.GetResource() {
		return errors.New("the parameters must name the sandbox, and the resource as the host")
	}
	return nil
}

func egressAction(req *cretov1.ApproveEgressRequest) *cretov1.ApprovalAction {
	return &cretov1.ApprovalAction{Operation: req.GetAction(), Resource: req.GetResource(), Parameters: req.GetParameters()}
}

// maxEarlierPolicies is how many policy changes an open request of a sandbox can outlast.
const maxEarlierPolicies = 16

// approvalKey returns the idempotency key of the request that decides an action now. It skips the
// requests that were used or have ended undecided. A denial stands, so that a sandbox that retries
// cannot wear its approvers down. A change of the soft policies or chains starts a new series, once
// no request of an earlier one is open.
func approvalKey(st *approvalapi.State, agent nhi.ID, req *cretov1.ApproveEgressRequest) (string, error) {
	current := oversight.CurrentPolicy(st.View)
	if current.Index > req.GetClaim() {
		for _, earlier := range oversight.PolicyHistory(st.View, current.Index-1, maxEarlierPolicies) {
			key, state, err := lastInSeries(st, agent, req, earlier)
			if err != nil || state == approval.StatePending || state == approval.StateApproved {
				return key, err
			}
			if earlier.Index < req.GetClaim() {
				break
			}
		}
	}
	key, _, err := lastInSeries(st, agent, req, current)
	return key, err
}

// lastInSeries returns the key and the state of a policy's request that is open or denied, or else the
// key of a new one.
func lastInSeries(st *approvalapi.State, agent nhi.ID, req *cretov1.ApproveEgressRequest, policy *oversight.Policy) (string, approval.State, error) {
	series := authz.Bundle{Soft: policy.Bundle.Soft, Chains: policy.Bundle.Chains}.Digest()
	for n := 0; ; n++ {
		key := fmt.Sprintf("sandbox %d %x %d", req.GetClaim(), series, n)
		id, err := st.FindRequest(agent, egressAction(req), key)
		if _, usedUp := errors.AsType[*approvalapi.Refusal](err); usedUp { // as after the erasure of a request that ran
			continue
		}
		if id == 0 || err != nil {
			return key, 0, err
		}
		request, ok := oversight.GetApproval(st.View, id)
		if ok && slices.Contains([]approval.State{approval.StatePending, approval.StateApproved, approval.StateDenied}, request.State) {
			return key, request.State, nil
		}
	}
}

// errVoided means that a policy change has voided a request, which is now cancelled.
var errVoided = status.Error(codes.Aborted, "the policy keeps changing while the action waits for approval; try again")

// useApproval opens or finds a request, waits for its decision, and claims and reports an approval.
func useApproval(ctx context.Context, approvals *approvalapi.Service, req *cretov1.ApproveEgressRequest, key string) (*cretov1.ApproveEgressResponse, error) {
	tenant := req.GetTenant()
	action := egressAction(req)
	opened, err := approvals.RequestApproval(ctx, &cretov1.RequestApprovalRequest{Tenant: tenant, Action: action, IdempotencyKey: key})
	if err != nil {
		return nil, err
	}
	if opened.GetAllowed() { // by a policy that the node has not seen yet
		return &cretov1.ApproveEgressResponse{Approved: true}, nil
	}
	id := opened.GetDetail().GetApproval().GetRequestId()
	decided, err := approvals.DescribeApproval(ctx, &cretov1.DescribeApprovalRequest{
		Tenant: tenant, RequestId: id, WaitMs: req.GetWaitMs(), KnownComments: uint32(len(opened.GetDetail().GetComments())),
	})
	if err != nil {
		return nil, err
	}
	if decided.GetDetail().GetVoided() {
		_, err := approvals.CancelApproval(ctx, &cretov1.CancelApprovalRequest{Tenant: tenant, RequestId: id})
		return nil, cmp.Or(err, errVoided)
	}
	resp := &cretov1.ApproveEgressResponse{RequestId: id, State: decided.GetDetail().GetApproval().GetState()}
	if resp.GetState() != approval.StateApproved.String() || decided.GetRead().GetTimeNs() < decided.GetDetail().GetNotBeforeNs() {
		return resp, nil
	}
	claimed, err := approvals.ClaimApproval(ctx, &cretov1.ClaimApprovalRequest{Tenant: tenant, RequestId: id, Action: action, ExecutionId: rand.Text()})
	if err != nil {
		return nil, err
	}
	// The node acts as soon as it has the answer. If the report fails, the approval is used all the
	// same, and the ledger marks its outcome as unknown.
	resp.Approved, resp.State = true, approval.StateClaimed.String()
	if reported, err := approvals.ReportApproval(ctx, &cretov1.ReportApprovalRequest{
		Tenant: tenant, RequestId: id, FencingToken: claimed.GetFencingToken(), Result: approval.StateExecuted.String(),
	}); err == nil {
		resp.State = reported.GetState()
	}
	return resp, nil
}
