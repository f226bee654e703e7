package creto

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// reportTimeout bounds Run's report, which outlives a cancelled context.
const reportTimeout = time.Minute

// NotApprovedError reports a request that ended without letting the action run. After a replay, the
// outcome can also show that an earlier call has claimed or executed it.
type NotApprovedError struct{ Approval *Approval }

func (e *NotApprovedError) Error() string {
	s := fmt.Sprintf("approval request %d is %s", e.Approval.ID, e.Approval.Outcome)
	if e.Approval.Response != "" {
		s += fmt.Sprintf(": %q", e.Approval.Response)
	}
	switch e.Approval.Outcome {
	case ApprovalExecuted:
		s += "; the action has run, so use a new idempotency key only for another action"
	case ApprovalClaimed, ApprovalFailed, ApprovalUnknown:
		s += "; check whether the action took effect, and if it did not, request it with a new idempotency key"
	}
	return s
}

// ReportError reports that the result of a claimed action could not be recorded. Do not run the
// action again: repeat Approvals.Report, or the outcome becomes unknown.
type ReportError struct {
	Request uint64
	Token   kind.FencingToken
	Err     error
}

func (e *ReportError) Error() string {
	return fmt.Sprintf("report the result of approval request %d: %v", e.Request, e.Err)
}

// Unwrap returns the cause.
func (e *ReportError) Unwrap() error { return e.Err }

// Claim uses up a request's grant for the action of r, which must be the one that was approved.
// Start the action before StartBy, and then call Report.
func (a *Approvals) Claim(ctx context.Context, request uint64, r Request) (*kind.Claimed, error) {
	r.CallToken = false
	resp, err := a.claim(ctx, request, r)
	if err != nil {
		return nil, err
	}
	return claimOf(resp)
}

// ClaimWithCallToken is Claim that also returns a call token: a JWT that proves the claim to the API
// that runs the action.
func (a *Approvals) ClaimWithCallToken(ctx context.Context, request uint64, r Request) (*kind.Claimed, string, error) {
	r.CallToken = true
	resp, err := a.claim(ctx, request, r)
	if err != nil {
		return nil, "", err
	}
	claim, err := claimOf(resp)
	return claim, resp.GetCallToken(), err
}

func (a *Approvals) claim(ctx context.Context, request uint64, r Request) (*cretov1.ClaimApprovalResponse, error) {
	action, err := r.action()
	if err != nil {
		return nil, fmt.Errorf("claim: %w", err)
	}
	return a.rpc.ClaimApproval(ctx, &cretov1.ClaimApprovalRequest{
		Tenant: a.tenant[:], RequestId: request, Action: action, ExecutionId: rand.Text(), CallId: r.CallID, Conversation: r.Conversation,
		WithCallToken: r.CallToken,
	})
}

func claimOf(resp *cretov1.ClaimApprovalResponse) (*kind.Claimed, error) {
	token, err := hex.DecodeString(resp.GetFencingToken())
	if err != nil || len(token) != len(kind.FencingToken{}) {
		return nil, errors.New("claim: the server returned an invalid fencing token")
	}
	return &kind.Claimed{Token: kind.FencingToken(token), StartBy: resp.GetStartByNs(), ReportBy: resp.GetReportByNs(), Leases: resp.GetReservationIds()}, nil
}

// Report records how a claimed action ended. It can be repeated. After a late report the outcome
// stays ApprovalUnknown.
func (a *Approvals) Report(ctx context.Context, request uint64, token kind.FencingToken, executed bool) (ApprovalOutcome, error) {
	result := ApprovalFailed
	if executed {
		result = ApprovalExecuted
	}
	resp, err := a.rpc.ReportApproval(ctx, &cretov1.ReportApprovalRequest{
		Tenant: a.tenant[:], RequestId: request, FencingToken: hex.EncodeToString(token[:]), Result: string(result),
	})
	return ApprovalOutcome(resp.GetState()), err
}

// Execution is an action that may run now.
type Execution struct {
	// Parameters is the JSON object to run with. After an edit it differs from the request's.
	Parameters json.RawMessage
	Approval   *Approval
	// Claim has the fencing token and the reservations to settle.
	Claim *kind.Claimed
	// CallToken is set if the request asked for it. Send it as the bearer token, with Parameters,
	// to the API that runs the action.
	CallToken string
}

// Run requests approval, waits for it, claims the grant, calls fn and reports the result. If an
// approver suggests other parameters, Run requests those, so fn must use Execution.Parameters.
// answer may be nil.
//
// Among all calls with the same Key, Operation, Resource and Run, fn runs at most once, with or without an approval,
// even if it returned an error. An action that needs no approval is recorded and reported too. After
// a restore of the cluster, Run waits for the request to be approved again.
//
// The error is fn's, a *NotApprovedError, a *ReportError, or that of a failed call.
func (a *Approvals) Run(ctx context.Context, r Request, answer AnswerFunc, fn func(context.Context, *Execution) error) error {
	// The request, the claim and fn get the same values, even if the caller changes its own meanwhile.
	text, err := r.parameters()
	if err != nil {
		return fmt.Errorf("request approval: %w", err)
	}
	ownNames := hasReservedName(text)
	var voided *Approval // the request that the next one replaces
	for {
		r.Parameters = json.RawMessage(text)
		next := r
		if voided != nil {
			next.Key, next.Supersedes = successorKey(voided), 0
			voided = nil
		}
		p, claim, err := a.request(ctx, next, rand.Text())
		if err != nil {
			return err
		}
		if key := fmt.Sprintf("edit/%d", r.Supersedes); p.ID != 0 && p.ID <= r.Supersedes && r.Key != key {
			r.Key = key // the edit went back to earlier parameters, whose denial the call's own key finds
			continue
		}
		var e *Execution
		if p.Outcome == ApprovalAllowed {
			e, err = executionOf(p, claim)
		} else {
			e, err = a.acquire(ctx, r, p, answer)
		}
		if refused, ok := errors.AsType[*NotApprovedError](err); ok && refused.Approval.Voided {
			if err := a.endVoided(ctx, refused.Approval); err != nil {
				return err
			}
			voided = refused.Approval
			continue
		}
		if refused, ok := errors.AsType[*NotApprovedError](err); ok && refused.Approval.ID == p.ID && refused.Approval.Suggested != nil {
			if text, r.Supersedes = refused.Approval.Suggested, p.ID; ownNames {
				if own := renameMembers(text, unescapeName); hasReservedName(own) {
					text = own
				}
			}
			continue
		}
		if err != nil {
			return err
		}
		if e.Parameters, err = kind.Parameters(r.Parameters); err != nil { // it writes 5.0 as 5, which decodes into an int
			e.Parameters = text
		}
		return a.execute(ctx, e, fn)
	}
}

func executionOf(p *Approval, resp *cretov1.ClaimApprovalResponse) (*Execution, error) {
	claim, err := claimOf(resp)
	return &Execution{Approval: p, Claim: claim, CallToken: resp.GetCallToken()}, err
}

// acquire waits for a request's approval and claims it. A restore can make an approved request
// pending again, and the wait then starts over.
func (a *Approvals) acquire(ctx context.Context, r Request, p *Approval, answer AnswerFunc) (*Execution, error) {
	var err error
	for err == nil {
		if p.Voided {
			return nil, &NotApprovedError{p}
		}
		switch p.Outcome {
		case ApprovalPending:
			p, err = a.await(ctx, p.ID, p, answer)
		case ApprovalApproved:
			if p, err = a.awaitHold(ctx, p); err != nil || p.Outcome != ApprovalApproved || p.Voided {
				continue
			}
			claim, claimErr := a.claim(ctx, p.ID, r)
			if claimErr == nil {
				return executionOf(p, claim)
			}
			if ApprovalReason(claimErr) != kind.ReasonRestored {
				return nil, a.explainClaim(ctx, p, claimErr)
			}
			if p, err = a.awaitHold(ctx, p); err == nil && p.Outcome == ApprovalApproved {
				return nil, claimErr // the claim itself is at fault, so repeating it would not end
			}
		default:
			err = &NotApprovedError{p}
		}
	}
	return nil, err
}

func (a *Approvals) execute(ctx context.Context, e *Execution, fn func(context.Context, *Execution) error) (err error) {
	p := e.Approval
	report := &ReportError{Request: p.ID, Token: e.Claim.Token}
	if startBy := time.Unix(0, e.Claim.StartBy); p.Outcome != ApprovalAllowed && time.Now().After(startBy) {
		err = fmt.Errorf("approval request %d had to start by %s; check this machine's clock", p.ID, startBy.UTC().Format(time.RFC3339))
	} else {
		err = fn(ctx, e)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTimeout)
	defer cancel()
	report.Err = untilAvailable(ctx, func() error {
		_, reportErr := a.Report(ctx, report.Request, report.Token, err == nil)
		return reportErr
	})
	if report.Err != nil {
		return errors.Join(err, report)
	}
	return err
}

// explainClaim replaces the refusal of a claim if a restore has just lost the request, or a policy
// change has just voided it.
func (a *Approvals) explainClaim(ctx context.Context, p *Approval, claimErr error) error {
	if Unavailable(claimErr) || ApprovalReason(claimErr) == "" && !NotFound(claimErr) {
		return claimErr
	}
	resp, err := a.describe(ctx, &cretov1.DescribeApprovalRequest{Tenant: a.tenant[:], RequestId: p.ID}, p)
	switch {
	case errors.Is(err, ErrRequestLost):
		return err
	case resp.GetDetail().GetVoided():
		return &NotApprovedError{approvalOf(resp.GetDetail())}
	}
	return claimErr
}

// awaitHold waits until a request's hold period has ended on the ledger's clock, or the request is
// no longer approved. It returns the request as it is then.
func (a *Approvals) awaitHold(ctx context.Context, known *Approval) (*Approval, error) {
	for {
		resp, err := a.describe(ctx, &cretov1.DescribeApprovalRequest{Tenant: a.tenant[:], RequestId: known.ID}, known)
		if err != nil {
			return nil, err
		}
		p := approvalOf(resp.GetDetail())
		left := time.Duration(resp.GetDetail().GetNotBeforeNs() - resp.GetRead().GetTimeNs())
		if p.Outcome != ApprovalApproved || p.Voided || left <= 0 {
			return p, nil
		}
		if err := wait(ctx, min(max(left, minBackoff), 5*time.Second)); err != nil {
			return nil, err
		}
	}
}
