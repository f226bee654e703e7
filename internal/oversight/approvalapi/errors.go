package approvalapi

import (
	"cmp"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

var errNotRecorded = status.Error(codes.Unavailable, "nothing was recorded; retry the same request")

func invalid(err error) error { return status.Errorf(codes.InvalidArgument, "%v", err) }

// Refusal is an event that the ledger refused. Unless oversight itself refused it, Reason is the
// outcome's name, such as denied or quota_exhausted.
type Refusal struct {
	Outcome verify.OutcomeCode
	kind.Refusal
}

func (r *Refusal) Error() string { return r.Hint }

// GRPCStatus returns the status of an RPC that the refusal ends.
func (r *Refusal) GRPCStatus() *status.Status {
	code := codes.PermissionDenied
	switch r.Outcome {
	case verify.OutcomeInvalid:
		code = codes.InvalidArgument
	case verify.OutcomeTimeQuality:
		code = codes.FailedPrecondition
	case verify.OutcomeConflict, verify.OutcomeExists, verify.OutcomeClosed:
		code = codes.AlreadyExists
	}
	if r.Reason == kind.ReasonNoRequest {
		code = codes.NotFound
	}
	st := status.New(code, r.Hint)
	if detailed, err := st.WithDetails(&errdetails.ErrorInfo{Reason: string(r.Reason), Domain: "creto"}); err == nil {
		return detailed
	}
	return st
}

// refusalOf returns nil for an accepted event. explanation replaces the message if it is set.
func refusalOf(outcome verify.OutcomeCode, detail []byte, explanation string) error {
	if outcome.Accepted() {
		return nil
	}
	r := &Refusal{Outcome: outcome, Refusal: kind.Refusal{Reason: kind.Reason(outcome.String())}}
	var policy ledger.PolicyRefusal
	var rule registry.Refusal
	if own, err := kind.DecodeRefusal(detail); err == nil {
		r.Refusal = *own
	} else if quota, err := meterkind.DecodeRefusal(detail); err == nil {
		r.Hint = "cannot reserve " + quota.Meter + ": " + quota.Hint
	} else if canon.Unmarshal(detail, &rule) == nil {
		r.Hint = "the token or its delegation does not allow this (" + rule.Name + "); both must allow approval.*"
	} else if canon.Unmarshal(detail, &policy) == nil {
		r.Hint = policyMessage(outcome, policy.Policies)
	}
	if r.Hint == "" && r.State != 0 {
		r.Hint = "the request is already " + r.State.String()
	}
	if r.Reason == kind.ReasonScope {
		r.Hint += "; name the operation in the agent's scope with creto agent renew --scope"
	}
	if r.Reason == kind.ReasonNoRequest {
		r.Hint = "the approval request does not exist"
	}
	r.Hint = cmp.Or(explanation, r.Hint, outcome.String())
	return r
}

func policyMessage(outcome verify.OutcomeCode, policies []string) string {
	switch {
	case outcome == verify.OutcomeNeedsApproval:
		return "the policy changed after this request was opened; request a new approval"
	case kind.KillSwitchHint(policies) != "":
		return "a kill switch stops this agent; " + kind.KillSwitchHint(policies)
	case len(policies) == 0:
		return "no policy permits this action, or a rule read a parameter that is missing or has another type " +
			"(fractions are strings, so send amounts as integers); see creto policy explain"
	}
	return "forbidden by policies " + strings.Join(policies, ", ")
}

// resultError returns nil for an accepted event of a token, and otherwise the error that explains it.
func resultError(r *cretov1.Result) error {
	switch r.GetState() {
	case cretov1.Result_STATE_SEQUENCED, cretov1.Result_STATE_DUPLICATE:
		return refusalOf(verify.OutcomeCode(r.GetOutcomeCode()), r.GetDetail(), r.GetReason())
	case cretov1.Result_STATE_CONFLICT:
		return &Refusal{verify.OutcomeConflict, kind.Refusal{Reason: "conflict", Hint: "the key or execution ID was used for something else"}}
	case cretov1.Result_STATE_INVALID:
		return status.Error(codes.InvalidArgument, r.GetReason())
	}
	return errNotRecorded
}
