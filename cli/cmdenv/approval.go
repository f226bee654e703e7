package cmdenv

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// OpenedView is the output of a command that creates an approval request.
type OpenedView struct {
	Request      Count   `json:"request_id"`
	ShortCode    string  `json:"short_code"`
	Deadline     Instant `json:"deadline"`
	ActionDigest string  `json:"action_digest"`
	Index        Count   `json:"index"`
}

// QuietID returns the request number.
func (o OpenedView) QuietID() string { return o.Request.String() }

// Decision waits for people: only a --timeout of this very command bounds that, neither the default nor the environment's.
func Decision(ctx context.Context, env *Env, cl *creto.Client, tenant nhi.ID, id uint64) (*cretov1.GetApprovalResponse, error) {
	wait := ctx
	if env.Settings.From["timeout"] == "--timeout" {
		var cancel context.CancelFunc
		wait, cancel = context.WithTimeout(ctx, env.Settings.Timeout)
		defer cancel()
	}
	rpc := cretov1.NewOversightServiceClient(cl)
	pending := kind.StatePending.String()
	for {
		r, err := rpc.AwaitApproval(wait, &cretov1.AwaitApprovalRequest{Tenant: tenant[:], RequestId: id, WhileState: pending, TimeoutMs: 50_000})
		// The node may say that the time is over before the context does.
		if end, bounded := wait.Deadline(); status.Code(err) == codes.DeadlineExceeded && bounded && !time.Now().Before(end) && ctx.Err() == nil {
			return nil, &exit.Failure{Code: exit.Unavailable, Err: fmt.Errorf("request %d is still pending after %s", id, env.Settings.Timeout),
				Hints: []string{fmt.Sprintf("keep waiting with `creto approval await %d`", id)}}
		}
		if err != nil || r.GetApproval().GetState() != pending {
			return r, err
		}
	}
}

// StateError is exit code 5 for a request that will never be usable.
func StateError(p *cretov1.Approval) error {
	switch s, _ := kind.ParseState(p.GetState()); s {
	case kind.StateDenied, kind.StateExpired, kind.StateCancelled, kind.StateWithdrawn, kind.StateLapsed:
		return &exit.Failure{Code: exit.Approval, Err: fmt.Errorf("request %d is %s", p.GetRequestId(), p.GetState())}
	}
	return nil
}

// DetailError is StateError, but says whether a policy change has ended the request.
func DetailError(d *cretov1.ApprovalDetail) error {
	err := StateError(d.GetApproval())
	if err == nil || !d.GetVoided() {
		return err
	}
	return &exit.Failure{
		Code: exit.Approval, Err: fmt.Errorf("a policy change voided request %d", d.GetApproval().GetRequestId()), Hints: []string{"request the action again"},
	}
}

// TokenRefusal gives an error of the token-based approvals API the exit code that the same refusal of
// a signed event has.
func TokenRefusal(err error) error {
	switch creto.ApprovalReason(err) {
	case kind.ReasonOver, kind.ReasonAlreadyClaimed:
		return &exit.Failure{Code: exit.Approval, Err: err}
	case "quota_exhausted":
		return &exit.Failure{Code: exit.Quota, Err: err}
	case "denied", "needs_approval", kind.ReasonScope, kind.ReasonStopped, kind.ReasonNotApproved, kind.ReasonOnHold, kind.ReasonNotExecutor, kind.ReasonNoApprovers,
		kind.ReasonRestored:
		return &exit.Failure{Code: exit.Refused, Err: err} // without the hint about missing credentials
	}
	return err
}

type claimedView struct {
	Request   Count   `json:"request_id"`
	Token     string  `json:"fencing_token"`
	StartBy   Instant `json:"start_by"`
	ReportBy  Instant `json:"report_by"`
	Leases    []Count `json:"leases"`
	CallToken string  `json:"call_token,omitempty"`
}

func (c claimedView) QuietID() string { return c.Token }

// ClaimedOf returns the output of a command that claims request id.
func ClaimedOf(id uint64, r *kind.Claimed) claimedView {
	v := claimedView{Request: Count(id), Token: HexOf(r.Token[:]), StartBy: InstantNs(r.StartBy), ReportBy: InstantNs(r.ReportBy), Leases: []Count{}}
	for _, l := range r.Leases {
		v.Leases = append(v.Leases, Count(l))
	}
	return v
}
