package approvalapi

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/budgets"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/calltoken"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/mask"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const minExecutionID = 16

// RequestApproval opens a request or records an allowed action. It returns an earlier request that
// has the same key and action.
func (s *Service) RequestApproval(ctx context.Context, req *cretov1.RequestApprovalRequest) (*cretov1.RequestApprovalResponse, error) {
	a, err := s.agent(ctx, req.GetTenant())
	if err != nil {
		return nil, err
	}
	r := &requester{agent: a}
	if r.proposal, err = a.proposal(req.GetAction()); err != nil {
		return nil, err
	}
	if r.body, r.addenda, err = requestBody(req); err != nil {
		return nil, err
	}
	if r.body.Reserve, err = a.reservations(ctx, req.GetReserve()); err != nil {
		return nil, err
	}
	if req.GetWithCallToken() && req.GetExecutionId() != "" {
		if r.action, err = a.tokenAction(r.proposal); err != nil {
			return nil, err
		}
	}
	if req.GetRepeatable() && r.body.Supersedes == 0 {
		r.proposal.repeatable, r.proposal.execution = true, r.body.Execution
	}
	r.proposal.exclusive = req.GetExclusive()
	if key := req.GetNewIdempotencyKey(); key != "" {
		r.newKey = sha256.Sum256([]byte(key))
	}
	unlock, err := s.keys.lock(ctx, agentKey{a.tenant, a.token.Agent, r.body.Key})
	if err != nil {
		return nil, err
	}
	defer unlock()
	resp, err := r.run(ctx)
	if err == nil && r.call != nil {
		resp.Claim.CallToken, err = s.cfg.Tokens.SignCall(a.tenant, r.call)
	}
	if err != nil {
		return nil, err
	}
	return resp, nil
}

// requester is the state of one RequestApproval.
type requester struct {
	*agent
	proposal *proposal
	body     *kind.RequestBody
	addenda  []nhi.Addendum
	newKey   nhi.Digest        // replaces body.Key, unless it is zero
	action   *calltoken.Action // set if the caller wants a call token

	plan plan
	resp *cretov1.RequestApprovalResponse // set once there is an answer
	call *calltoken.Call                  // set with resp.Claim if there is an action
}

func (r *requester) run(ctx context.Context) (*cretov1.RequestApprovalResponse, error) {
	if r.readLocal(ctx, r.planLocally) != nil {
		if err := r.read(ctx, r.makePlan); err != nil {
			return nil, err
		}
	}
	for r.resp == nil {
		tried := r.plan.key
		err := r.submitPlan(ctx)
		if refusal, ok := errors.AsType[*Refusal](err); !ok || refusal.Reason != kind.ReasonDuplicate {
			return r.resp, err
		}
		// Another request came first. It is the same action, or has taken the slot.
		if err := r.read(ctx, r.makePlan); err != nil {
			return nil, err
		}
		if r.resp == nil && r.plan.key == tried {
			return nil, errNotRecorded
		}
	}
	return r.resp, nil
}

// planLocally plans a new erasable action from a state that may be behind. That is safe because Apply
// refuses the slot if this node has missed a request with the same key.
func (r *requester) planLocally(s *State) (err error) {
	if r.body.Supersedes != 0 || r.newKey != (nhi.Digest{}) || r.checkMeters(s) != nil {
		return errNeedCurrent
	}
	if r.plan, err = s.plan(r.proposal, r.body.Key, 0); err != nil || !r.plan.action.Erasable() {
		return errNeedCurrent
	}
	return nil
}

// makePlan sets the plan, and also the response if the request is a repeat.
func (r *requester) makePlan(s *State) (err error) {
	key := r.body.Key
	if r.newKey != (nhi.Digest{}) {
		if request, ok := s.findPlain(r.proposal, key); ok {
			return r.respond(s, request)
		}
		key = r.newKey
	}
	if r.plan, err = s.plan(r.proposal, key, r.body.Supersedes); err != nil {
		return err
	}
	if r.plan.repeats == 0 {
		return r.checkMeters(s)
	}
	return r.respond(s, r.plan.repeats)
}

// checkMeters refuses a new request that would reserve on an unknown meter.
func (r *requester) checkMeters(s *State) error {
	for _, wanted := range r.body.Reserve {
		// The SDKs look up a key with an amount of 0, and expect the encoder's error.
		if wanted.Amount > 0 && r.cfg.CheckMeter != nil {
			if err := r.cfg.CheckMeter(s.View, r.token, wanted.Meter); err != nil {
				return err
			}
		}
	}
	return nil
}

// submitPlan commits the planned request, and sets the response if it is accepted.
func (r *requester) submitPlan(ctx context.Context) error {
	body, addenda := *r.body, r.addenda
	body.Action, body.Rendered, body.Key = r.plan.action, r.plan.action.Digest(), r.plan.key
	if body.Action.Erasable() {
		addenda = append(slices.Clip(addenda), r.plan.arguments)
	}
	result, err := r.submit(ctx, Event{Kind: kind.Request, Addenda: addenda}, body.Encode)
	if err != nil {
		return r.explain(ctx, err)
	}
	opened, err := kind.DecodeOpened(result.GetDetail())
	if err != nil {
		return err
	}
	if opened.Request == 0 {
		r.resp = &cretov1.RequestApprovalResponse{Allowed: true}
		return nil
	}
	return r.readAfter(ctx, opened.Request, func(s *State) error { return r.respond(s, opened.Request) })
}

// respond sets the response for a request. Only the execution that recorded an allowed action may run it.
func (r *requester) respond(s *State, request uint64) error {
	found, err := s.requestOf(r.token.Agent, request)
	if err != nil {
		return err
	}
	if found.Allowed && found.Execution == r.body.Execution {
		if r.action != nil {
			if r.call, err = s.claimedCall(found, r.action); err != nil {
				return err
			}
		}
		claimed := kind.Claimed{Token: found.Token, StartBy: found.StartBy, ReportBy: found.ReportBy, Leases: found.Leases}
		r.resp = &cretov1.RequestApprovalResponse{Allowed: true, Detail: s.summary(found), Claim: protoClaim(&claimed)}
		r.resp.Detail.Credentials = uint32(mask.Arguments(r.proposal.arguments).Credentials)
		return nil
	}
	detail, err := s.Detail(request, r.token.Agent)
	if err == nil {
		r.resp = &cretov1.RequestApprovalResponse{Detail: detail}
	}
	return err
}

// PrepareApproval tells an agent that signs its own request what to sign. It reveals whether arguments
// equal those of the agent's requests, so its caller must be allowed to read them.
func (s *Service) PrepareApproval(ctx context.Context, req *cretov1.PrepareApprovalRequest) (*cretov1.PrepareApprovalResponse, error) {
	p, err := newProposal(nhi.ID(req.GetAgent()), req.GetAction())
	if err != nil {
		return nil, err
	}
	p.exclusive = req.GetExclusive()
	var key nhi.Digest
	if text := req.GetIdempotencyKey(); text != "" {
		key = sha256.Sum256([]byte(text))
	}
	var planned plan
	if err := s.Current(ctx, nhi.ID(req.GetTenant()), func(state *State) (err error) {
		planned, err = state.plan(p, key, req.GetSupersedes())
		return err
	}); err != nil {
		return nil, err
	}
	if planned.repeats != 0 {
		return &cretov1.PrepareApprovalResponse{RequestId: planned.repeats}, nil
	}
	resp := &cretov1.PrepareApprovalResponse{Plain: !planned.action.Erasable()}
	if key != (nhi.Digest{}) {
		resp.Key = planned.key[:]
	}
	if !resp.GetPlain() && req.GetSupersedes() != 0 {
		resp.Salt = planned.arguments.Salt[:]
	}
	return resp, nil
}

// requestBody returns a request's body without its action and reservations, and the addenda that it names.
func requestBody(req *cretov1.RequestApprovalRequest) (*kind.RequestBody, []nhi.Addendum, error) {
	body := &kind.RequestBody{
		TTL: int64(time.Duration(req.GetTtlSeconds()) * time.Second), Key: sha256.Sum256([]byte(req.GetIdempotencyKey())),
		Supersedes: req.GetSupersedes(), Call: kind.CallDigest(req.GetCallId()), Conversation: kind.CallDigest(req.GetConversation()),
	}
	if id := req.GetExecutionId(); id != "" {
		if len(id) < minExecutionID {
			return nil, nil, invalid(fmt.Errorf("execution_id must be random and have at least %d bytes", minExecutionID))
		}
		body.Execution = sha256.Sum256([]byte("creto/execution/v1\x00" + id))
	}
	var addenda []nhi.Addendum
	attach := func(data []byte) (digest nhi.Digest) {
		if len(data) > 0 {
			var addendum nhi.Addendum
			addendum, digest = NewAddendum(data)
			addenda = append(addenda, addendum)
		}
		return digest
	}
	body.Reasoning, body.Checkpoint = attach([]byte(req.GetReason())), attach(req.GetCheckpoint())
	if len(req.GetMemory()) > 0 {
		memory, err := json.Marshal(req.GetMemory())
		if err != nil {
			return nil, nil, invalid(err)
		}
		body.Memory = attach(memory)
	}
	return body, addenda, nil
}

// reservations converts a request's amounts with the current definitions of their meters.
func (a *agent) reservations(ctx context.Context, wanted []*cretov1.ApprovalReservation) (all []kind.Reservation, err error) {
	if len(wanted) == 0 {
		return nil, nil
	}
	err = a.read(ctx, func(s *State) error {
		for _, r := range wanted {
			reservation, err := reservationOf(s.View, r)
			if err != nil {
				return invalid(fmt.Errorf("reserve: %w", err))
			}
			all = append(all, reservation)
		}
		return nil
	})
	return all, err
}

func reservationOf(v ledger.View, r *cretov1.ApprovalReservation) (out kind.Reservation, err error) {
	if (r.GetCurrency() == "") == (r.GetMeter() == "") {
		return out, errors.New("give either a currency or a meter")
	}
	if out.Meter = r.GetMeter(); out.Meter != "" {
		if err := meterkind.CheckMeter(out.Meter); err != nil {
			return out, err
		}
		out.Amount, err = budgets.APIMeterOf(v, out.Meter).Parse(r.GetAmount())
		return out, err
	}
	currency, err := money.ParseCurrency(r.GetCurrency())
	if err != nil {
		return out, err
	}
	out.Meter = meterkind.MoneyMeter(currency)
	out.Amount, err = money.ParseUnits(r.GetAmount())
	return out, err
}
