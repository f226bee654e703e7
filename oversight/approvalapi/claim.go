package approvalapi

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"

	"github.com/creto-systems/creto/oversight/calltoken"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// ClaimApproval uses up a grant.
func (s *Service) ClaimApproval(ctx context.Context, req *cretov1.ClaimApprovalRequest) (*cretov1.ClaimApprovalResponse, error) {
	a, err := s.agent(ctx, req.GetTenant())
	if err != nil {
		return nil, err
	}
	p, err := a.proposal(req.GetAction())
	if err != nil {
		return nil, err
	}
	var action *calltoken.Action
	if req.GetWithCallToken() {
		if req.GetPrompted() {
			return nil, errPrompted
		}
		if action, err = a.tokenAction(p); err != nil {
			return nil, err
		}
	}
	e := Event{Kind: kind.Claim, Key: req.GetExecutionId()}
	body := kind.ClaimBody{Request: req.GetRequestId(), Prompted: req.GetPrompted()}
	if err := a.read(ctx, func(state *State) error {
		found, err := state.requestOf(a.token.Agent, body.Request)
		if err != nil {
			return err
		}
		if found.State == kind.StatePending && found.RestoredTo() != 0 {
			e.Key = "" // the refusal must not use up the execution ID, which the agent needs once it is approved again
		}
		if a.token.Short { // the agent may have been renewed while it waited
			e.Link = found.Link
		}
		body.Call, body.Conversation = kind.CallDigest(req.GetCallId()), kind.CallDigest(req.GetConversation())
		body.ActionDigest, err = state.claimDigest(p, found)
		if err == nil && action != nil && body.ActionDigest == found.ActionDigest { // Apply refuses and logs any other
			err = state.checkLogged(found, action)
		}
		return err
	}); err != nil {
		return nil, err
	}
	r, err := a.submit(ctx, e, body.Encode)
	if err != nil {
		return nil, a.explain(ctx, err)
	}
	c, err := kind.DecodeClaimed(r.GetDetail())
	if err != nil {
		return nil, err
	}
	resp := protoClaim(c)
	if action != nil {
		if resp.CallToken, err = a.callToken(ctx, body.Request, action); err != nil {
			return nil, err
		}
	}
	return resp, nil
}

// callToken reads the current state, because a retry can follow a report or a kill switch.
func (a *agent) callToken(ctx context.Context, request uint64, action *calltoken.Action) (string, error) {
	var call *calltoken.Call
	if err := a.read(ctx, func(s *State) error {
		found, err := s.requestOf(a.token.Agent, request)
		if err == nil {
			call, err = s.claimedCall(found, action)
		}
		return err
	}); err != nil {
		return "", err
	}
	return a.cfg.Tokens.SignCall(a.tenant, call)
}

func protoClaim(c *kind.Claimed) *cretov1.ClaimApprovalResponse {
	return &cretov1.ClaimApprovalResponse{
		FencingToken: hex.EncodeToString(c.Token[:]), StartByNs: c.StartBy, ReportByNs: c.ReportBy, ReservationIds: c.Leases,
	}
}

// ReportApproval records a result. Repeating the same report succeeds.
func (s *Service) ReportApproval(ctx context.Context, req *cretov1.ReportApprovalRequest) (*cretov1.ReportApprovalResponse, error) {
	a, err := s.agent(ctx, req.GetTenant())
	if err != nil {
		return nil, err
	}
	body := kind.ReportBody{Request: req.GetRequestId(), Result: kind.ResultFailed}
	if req.GetResult() == kind.StateExecuted.String() {
		body.Result = kind.ResultExecuted
	}
	token, err := hex.DecodeString(req.GetFencingToken())
	if err != nil || len(token) != len(body.Token) {
		return nil, invalid(errors.New("fencing_token must be the 32 hexadecimal digits that the claim returned"))
	}
	body.Token = kind.FencingToken(token)
	// A node that is behind can only cause a refused report, so the usual case needs no current state.
	var submitErr error
	submitted := a.readLocal(ctx, func(state *State) error {
		found, err := state.requestOf(a.token.Agent, body.Request)
		if err != nil || found.Report != 0 || found.Token != body.Token {
			return errNeedCurrent
		}
		return nil
	}) == nil
	if submitted {
		var r *cretov1.Result
		if r, submitErr = a.submit(ctx, Event{Kind: kind.Report}, body.Encode); submitErr == nil {
			if reported, err := kind.DecodeReported(r.GetDetail()); err == nil {
				return &cretov1.ReportApprovalResponse{State: reported.State.String()}, nil
			}
		}
	}
	for ; ; submitted = true {
		found, err := a.own(ctx, body.Request)
		switch {
		case err != nil:
			return nil, err
		case found.Report != 0 && found.Result == body.Result && found.Token == body.Token:
			return &cretov1.ReportApprovalResponse{State: found.State.String()}, nil
		case submitted:
			return nil, cmp.Or(submitErr, errNotRecorded)
		}
		_, submitErr = a.submit(ctx, Event{Kind: kind.Report}, body.Encode)
	}
}
