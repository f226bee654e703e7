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
	action, err := r.action()
	if err != nil {
		return nil, fmt.Errorf("claim: %w", err)
	}
	resp, err := a.rpc.ClaimApproval(ctx, &cretov1.ClaimApprovalRequest{Tenant: a.tenant[:], RequestId: request, Action: action, ExecutionId: rand.Text()})
	if err != nil {
		return nil, err
	}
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
	// Claim has the fencing token and the reservations to settle. It is nil if no approval was needed.
	Claim *kind.Claimed
}

// Run requests approval, waits for it, claims the grant, calls fn and reports the result. If an
// approver suggests other parameters, Run requests those, so fn must use Execution.Parameters.
// answer may be nil.
//
// Among all calls with the same Key and action, fn runs at most once for an approved or edited
// request. An action that policy allows without approval runs on every call.
//
// The error is fn's, a *NotApprovedError, a *ReportError, or that of a failed call.
func (a *Approvals) Run(ctx context.Context, r Request, answer AnswerFunc, fn func(context.Context, *Execution) error) error {
	for {
		p, err := a.Request(ctx, r)
		if err == nil && p.Outcome == ApprovalPending {
			p, err = a.Await(ctx, p.ID, answer)
		}
		if err != nil {
			return err
		}
		switch p.Outcome {
		case ApprovalEdited:
			r.Parameters, r.Supersedes = p.Suggested, p.ID
		case ApprovalAllowed, ApprovalApproved:
			return a.execute(ctx, r, p, fn)
		default:
			return &NotApprovedError{p}
		}
	}
}

func (a *Approvals) execute(ctx context.Context, r Request, p *Approval, fn func(context.Context, *Execution) error) error {
	action, err := r.action()
	if err != nil {
		return err
	}
	// The claim and fn get the same bytes, even if the caller changes its value meanwhile.
	e := &Execution{Parameters: json.RawMessage(action.GetParameters()), Approval: p}
	r.Parameters = e.Parameters
	if p.Outcome == ApprovalAllowed {
		return fn(ctx, e)
	}
	if err := a.awaitHold(ctx, p.ID); err != nil {
		return err
	}
	if e.Claim, err = a.Claim(ctx, p.ID, r); err != nil {
		return err
	}
	report := &ReportError{Request: p.ID, Token: e.Claim.Token}
	if startBy := time.Unix(0, e.Claim.StartBy); time.Now().After(startBy) {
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

// awaitHold waits until an approved request's hold period has ended on the ledger's clock.
func (a *Approvals) awaitHold(ctx context.Context, request uint64) error {
	for {
		resp, err := a.describe(ctx, &cretov1.DescribeApprovalRequest{Tenant: a.tenant[:], RequestId: request})
		if err != nil {
			return err
		}
		if p := approvalOf(resp.GetDetail()); p.Outcome != ApprovalApproved {
			return &NotApprovedError{p}
		}
		left := time.Duration(resp.GetDetail().GetNotBeforeNs() - resp.GetRead().GetTimeNs())
		if left <= 0 {
			return nil
		}
		if err := wait(ctx, min(max(left, minBackoff), 5*time.Second)); err != nil {
			return err
		}
	}
}
