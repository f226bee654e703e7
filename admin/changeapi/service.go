// Package changeapi implements ChangeService, through which logins and proposers send change requests,
// and the leader's task that commits the large ones.
package changeapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/admin/changepreview"
	"github.com/creto-systems/creto/admin/changereview"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/ops/backupwait"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	oversightkind "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// StateStale is the state in the API of a waiting request that can no longer be confirmed.
const StateStale = "stale"

// codeAlphabet has no characters that look alike. Its size divides 256.
const (
	codeAlphabet = "23456789ABCDEFGHJKLMNPQRSTUVWXYZ"
	codeLength   = 4
)

// Service implements cretov1.ChangeServiceServer, LargeChangeServiceServer and SetupServiceServer.
type Service struct {
	cretov1.UnsafeChangeServiceServer
	cretov1.UnsafeLargeChangeServiceServer
	cretov1.UnsafeSetupServiceServer
	Approvals *approvalapi.Service
	// Token returns the caller's token.
	Token func(ctx context.Context, tenant nhi.ID) (*registry.Token, error)
	// Submit commits an event that this node signs.
	Submit func(ctx context.Context, tenant nhi.ID, kind string, body []byte, addenda []nhi.Addendum) (edge.Result, error)
	Kind   func(name string) (ledger.Kind, bool)
	Result func(edge.Result) *cretov1.Result
	Now    func() int64 // the ledger's clock, in Unix nanoseconds
	// Secret returns the key from which the secrets of mailed invitations follow.
	Secret func() []byte
	// Host is nil unless setup has written the node's settings.
	Host SetupHost
}

// RequestChange implements cretov1.ChangeServiceServer.
func (s *Service) RequestChange(ctx context.Context, req *cretov1.RequestChangeRequest) (*cretov1.RequestChangeResponse, error) {
	tenant := nhi.ID(req.GetTenant())
	token, err := s.Token(ctx, tenant)
	if err != nil {
		return nil, err
	}
	var sent change.Requested
	if err := canon.UnmarshalMax(req.GetEvents(), &sent, change.MaxRequestBytes); err != nil {
		return nil, status.Errorf(codes.InvalidArgument, "events: %v", err)
	}
	var plan *changereview.Plan
	body := &request.Body{Sender: token.Agent, Proposed: true, Expires: s.Now() + int64(request.MaxLifetime)}
	err = s.Approvals.Current(ctx, tenant, func(state *approvalapi.State) error {
		plan = changereview.NewPlan(state, sent, req.GetSeenTreeSize())
		switch login := authn.RoleTokenRoles(token); {
		case login.Has(roles.TenantAdmin), login.Has(roles.Billing):
			// Any program on the person's machine can use the login, so the terminal must show a code.
			plan.Code, plan.Token = newCode(), token.ID
			body.Proposed, body.Billing, body.Expires = false, login.Has(roles.Billing), token.Until
		case login == 0 && isPerson(state, token.Agent): // their agents can use such a token
			return status.Error(codes.PermissionDenied, "a person sends change requests with a login; run `creto login URL --role ROLE`")
		}
		plan.Job = changereview.JobOf(state, token)
		if err := s.mailInvitations(state, body, plan.Events); err != nil {
			return err
		}
		if err := s.check(state, body, plan); err != nil {
			return err
		}
		return checkRoom(state, &sent, len(req.GetEvents()))
	})
	if err != nil {
		return nil, err
	}
	addendum, digest := approvalapi.NewAddendum(canon.MustMarshal(plan))
	body.Plan = digest
	r, err := s.submit(ctx, tenant, request.KindRequest, body, addendum)
	if err != nil {
		return nil, err
	}
	url := s.Approvals.ChangeURL(tenant, r.Index)
	return &cretov1.RequestChangeResponse{Id: r.Index, Url: url, Code: plan.Code, ExpiresNs: body.Expires}, nil
}

func isPerson(state *approvalapi.State, id nhi.ID) bool {
	who, err := registry.ResolveIdentity(ledger.RegistryView(state.View), id, state.NextIndex())
	return err == nil && who.Type == registry.Human
}

func newCode() string {
	code := make([]byte, codeLength)
	rand.Read(code) // never fails
	for i, b := range code {
		code[i] = codeAlphabet[int(b)%len(codeAlphabet)]
	}
	return string(code)
}

// check refuses a request that no admin could confirm.
func (s *Service) check(state *approvalapi.State, body *request.Body, plan *changereview.Plan) error {
	if why := request.Obstacle(state.View, body); why != "" {
		return status.Error(codes.FailedPrecondition, why)
	}
	if n := len(plan.Events); n == 0 || n > request.MaxLargeEvents {
		return status.Errorf(codes.InvalidArgument, "a change request has 1 to %d events, not %d", request.MaxLargeEvents, n)
	}
	if err := s.checkEvents(state, body, plan.Events); err != nil {
		return err
	}
	if err := s.checkBillingResults(state.View, body, plan); err != nil {
		return err
	}
	return s.checkKillSwitch(state.View, body, plan.Events[0])
}

// checkKillSwitch refuses an admin's request that starts with a change of a kill switch which the
// ledger would refuse while a restore awaits its review.
func (s *Service) checkKillSwitch(v ledger.View, body *request.Body, first change.Event) error {
	if _, pending := ledger.PendingReview(v); !pending || body.Proposed || first.Kind != oversightkind.Stop {
		return nil
	}
	if why := changepreview.Obstacle(changepreview.Config{View: v, Kind: s.Kind, Admin: body.Sender, Now: s.Now()}, first); why != "" {
		return status.Error(codes.FailedPrecondition, why)
	}
	return nil
}

func (s *Service) checkEvents(state *approvalapi.State, body *request.Body, events []change.Event) error {
	ids := make(map[[16]byte]bool)
	for i, e := range events {
		if body.Billing && !s.isBilling(state.View, e) {
			return notForBilling(e.Kind)
		}
		if err := changereview.CheckEvent(state.View, e, body.Proposed); err != nil {
			return status.Error(codes.FailedPrecondition, err.Error())
		}
		if ids[e.ID] && e.ID != [16]byte{} {
			return status.Errorf(codes.InvalidArgument, "event %d repeats an event ID", i+1)
		}
		ids[e.ID] = true
		if err := s.checkEvent(state, body.Sender, e); err != nil {
			return status.Errorf(codes.InvalidArgument, "event %d (%s): %v", i+1, e.Kind, err)
		}
		if err := checkLockout(state, body.Sender, e); err != nil {
			return status.Error(codes.FailedPrecondition, err.Error())
		}
	}
	if _, err := changereview.Describe(state, events, s.Now()); err != nil {
		return status.Error(codes.InvalidArgument, err.Error())
	}
	if err := changereview.CheckNames(state, events); err != nil {
		return status.Error(codes.FailedPrecondition, err.Error())
	}
	return nil
}

// checkEvent applies the checks that need no state.
func (s *Service) checkEvent(state *approvalapi.State, sender nhi.ID, e change.Event) error {
	ev := &nhi.Event{V: 1, LedgerID: state.LedgerID(), Tenant: state.Tenant().ID, ID: [16]byte{1}, Kind: e.Kind, Agent: sender, Account: e.Account, Body: e.Body}
	for _, a := range e.Addenda {
		ev.Addenda = append(ev.Addenda, nhi.AddendumDigest(a))
	}
	if _, err := ev.Encode(); err != nil {
		return err
	}
	if k, _ := s.Kind(e.Kind); k.Check != nil {
		return k.Check(ev)
	}
	return nil
}

func (s *Service) submit(ctx context.Context, tenant nhi.ID, kind string, body any, addenda ...nhi.Addendum) (edge.Result, error) {
	r, err := s.Submit(ctx, tenant, kind, canon.MustMarshal(body), addenda)
	if err != nil {
		return r, err
	}
	if r.State != ledger.Sequenced && r.State != ledger.Duplicate {
		return r, errors.Join(fmt.Errorf("%s was not recorded: %s", kind, r.State), r.Err)
	}
	if why := refusal.Decode(kind, r.Outcome, r.Detail); why != nil {
		return r, status.Error(codes.FailedPrecondition, why.Text())
	}
	return r, nil
}

// read calls fn with a request that the caller sent. An admin also gets another's request that waits
// for a second admin and that nobody can confirm, so that they can replace it.
func (s *Service) read(ctx context.Context, tenant nhi.ID, id uint64, fn func(_ *approvalapi.State, _ *request.Request, caller nhi.ID) error) error {
	token, err := s.Token(ctx, tenant)
	if err != nil {
		return err
	}
	return s.Approvals.Current(ctx, tenant, func(state *approvalapi.State) error {
		r := request.Get(state.View, id)
		visible := r != nil && r.Body.Sender == token.Agent
		if r != nil && !visible && r.State == request.Waiting && r.First != nil && request.IsActiveAdmin(state.View, token.Agent) {
			why, err := obstacle(state, r)
			if err != nil {
				return err
			}
			visible = why != ""
		}
		if !visible {
			return status.Errorf(codes.NotFound, "you have sent no change request %d in the last 30 days", id)
		}
		return fn(state, r, token.Agent)
	})
}

// checkLockout refuses before the passkey prompt a publication that the edge would refuse after it.
func checkLockout(state *approvalapi.State, sender nhi.ID, e change.Event) error {
	if e.Kind != oversightkind.Publish {
		return nil
	}
	policy, err := oversightkind.DecodePublishBody(e.Body)
	if err != nil {
		return err
	}
	return oversight.CheckLockout(state.View, sender, policy)
}

// obstacle returns why nobody can confirm a waiting request, or "".
func obstacle(state *approvalapi.State, r *request.Request) (string, error) {
	switch plan, err := changereview.Open(state, r); {
	case errors.Is(err, changereview.ErrErased):
		return err.Error(), nil
	case err != nil:
		return "", err
	default:
		return plan.Obstacle(state, r), nil
	}
}

// GetChange implements cretov1.ChangeServiceServer.
func (s *Service) GetChange(ctx context.Context, req *cretov1.GetChangeRequest) (*cretov1.GetChangeResponse, error) {
	resp := new(cretov1.GetChangeResponse)
	err := s.read(ctx, nhi.ID(req.GetTenant()), req.GetId(), func(state *approvalapi.State, r *request.Request, _ nhi.ID) (err error) {
		resp.State, resp.Read, resp.MadeEvents = string(r.State), state.Info, r.Progress(state.View)
		name := func(id nhi.ID) string { return cmp.Or(state.Personal(id).Name, id.String()) }
		if !r.By.IsZero() {
			resp.DecidedBy = name(cmp.Or(r.Second, r.By))
		}
		if r.First != nil {
			resp.FirstAdmin = name(r.First.Admin)
		}
		switch r.State {
		case request.Waiting:
			resp.ExpiresNs = r.Body.Expires
			if resp.Reason, err = obstacle(state, r); resp.Reason != "" {
				resp.State = StateStale
			}
			return err
		case request.Done:
			backupwait.Require(ctx) // another request, or the leader, has committed its events
			return s.addResults(state, r, req.GetFromIndex(), resp)
		}
		return nil
	})
	return resp, err
}

func (s *Service) addResults(state *approvalapi.State, r *request.Request, from uint64, resp *cretov1.GetChangeResponse) error {
	committed, next, err := changereview.CommittedFrom(state, r, from)
	resp.NextIndex = next
	for _, e := range committed {
		if e.Leaf.Kind != request.KindPart {
			resp.Results = append(resp.Results, s.Result(resultOf(e)))
		} else if why := refusal.Decode(e.Leaf.Kind, e.Leaf.Outcome.Code, e.Detail); why != nil {
			resp.Reason = why.Text()
		}
	}
	return err
}

func resultOf(e *ledger.StoredEvent) (r edge.Result) {
	r.State, r.Kind, r.Index, r.LeafHash = ledger.Sequenced, e.Leaf.Kind, e.Index, verify.LeafHash(e.Raw)
	r.Time, r.Quality, r.Outcome, r.Detail = e.Leaf.Time, e.Leaf.Quality, e.Leaf.Outcome.Code, e.Detail
	return r
}

// WithdrawChange implements cretov1.ChangeServiceServer.
func (s *Service) WithdrawChange(ctx context.Context, req *cretov1.WithdrawChangeRequest) (*cretov1.WithdrawChangeResponse, error) {
	tenant := nhi.ID(req.GetTenant())
	var withdrawn bool
	end := &request.CloseBody{Request: req.GetId(), State: request.Withdrawn}
	err := s.read(ctx, tenant, req.GetId(), func(state *approvalapi.State, r *request.Request, caller nhi.ID) error {
		withdrawn = r.State == request.Withdrawn
		if caller != r.Body.Sender {
			end = changereview.Rejection(state, r.ID, caller)
		}
		return nil
	})
	if err == nil && !withdrawn {
		_, err = s.submit(ctx, tenant, request.KindClose, end)
	}
	return new(cretov1.WithdrawChangeResponse), err
}

// GetChangeSettings implements cretov1.ChangeServiceServer.
func (s *Service) GetChangeSettings(ctx context.Context, req *cretov1.GetChangeSettingsRequest) (*cretov1.GetChangeSettingsResponse, error) {
	resp := new(cretov1.GetChangeSettingsResponse)
	err := s.Approvals.Current(ctx, nhi.ID(req.GetTenant()), func(state *approvalapi.State) error {
		settings := request.Settings(state.View)
		resp.Enabled, resp.Read = settings.Enabled, state.Info
		resp.TwoAdmins = ledger.TwoAdmins(state.View)
		resp.LargeRequests = true
		for _, id := range settings.Proposers {
			resp.Proposers = append(resp.Proposers, id[:])
		}
		return nil
	})
	return resp, err
}
