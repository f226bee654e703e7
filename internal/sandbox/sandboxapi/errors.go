package sandboxapi

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/creto-systems/creto/internal/metering/budgetapi"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
)

// failure returns an error with a reason that clients can act on.
func failure(code codes.Code, reason kind.End, format string, args ...any) error {
	details := []protoadapt.MessageV1{&errdetails.ErrorInfo{Reason: string(reason), Domain: "creto"}}
	if reason == kind.EndNoCapacity {
		details = append(details, &errdetails.RetryInfo{RetryDelay: durationpb.New(time.Second)})
	}
	st := status.Newf(code, format, args...)
	if detailed, err := st.WithDetails(details...); err == nil {
		st = detailed
	}
	return st.Err()
}

func invalid(err error) error {
	if bad, ok := errors.AsType[*kind.InvalidError](err); ok {
		err = bad
	}
	return status.Error(codes.InvalidArgument, err.Error())
}

func errNoSandbox(claim uint64) error {
	return failure(codes.NotFound, "no_sandbox", "long-lived sandbox %d does not exist, or belongs to someone else", claim)
}

var endTexts = map[kind.End]string{
	kind.EndKilled:      "was killed",
	kind.EndTimeout:     "reached its timeout",
	kind.EndIdle:        "reached its idle timeout",
	kind.EndRevoked:     "was stopped because its agent was revoked or a kill switch is set",
	kind.EndQuota:       "was stopped because a budget or quota is exhausted",
	kind.EndMemory:      "exceeded its memory limit",
	kind.EndCrashed:     "crashed",
	kind.EndNodeStopped: "ended because its node stopped",
	kind.EndNodeLost:    "ended because its node did not respond",
	kind.EndStartFailed: "could not start",
	kind.EndNoCapacity:  "found no node with room in time",
}

// errEnded explains why a session has ended or is ending. detail may be empty.
func errEnded(claim uint64, end kind.End, detail string) error {
	code, text := codes.FailedPrecondition, fmt.Sprintf("sandbox %d %s", claim, endTexts[end])
	if end == kind.EndNoCapacity {
		code = codes.ResourceExhausted
	}
	if detail != "" {
		text += ": " + detail
	}
	return failure(code, end, "%s", text)
}

// resultError returns nil for an accepted event, and otherwise the error that explains the result.
func resultError(name string, r *cretov1.Result) error {
	switch r.GetState() {
	case cretov1.Result_STATE_SEQUENCED, cretov1.Result_STATE_DUPLICATE:
	case cretov1.Result_STATE_CONFLICT:
		return failure(codes.AlreadyExists, "conflict", "the idempotency key was used for a different request")
	case cretov1.Result_STATE_INVALID:
		return status.Error(codes.InvalidArgument, r.GetReason())
	default:
		return status.Error(codes.Unavailable, "nothing was recorded; retry the same request")
	}
	outcome := verify.OutcomeCode(r.GetOutcomeCode())
	if outcome.Accepted() {
		return nil
	}
	if quota, err := meterkind.DecodeRefusal(r.GetDetail()); err == nil && outcome == verify.OutcomeQuotaExhausted {
		quota.Hint = fmt.Sprintf("a sandbox reserves %s of usage at its limits; raise the budget or lower the limits", time.Duration(kind.DepositTime))
		return budgetapi.Exhausted(quota)
	}
	code, reason := codes.PermissionDenied, kind.End("denied")
	switch {
	case outcome == verify.OutcomeInvalid:
		code, reason = codes.InvalidArgument, "invalid"
	case outcome == verify.OutcomeUnsupported:
		code, reason = codes.FailedPrecondition, "isolation_unavailable"
	case outcome == verify.OutcomeLimit && name == kind.Create:
		code, reason = codes.ResourceExhausted, kind.EndNoCapacity
	case outcome == verify.OutcomeNotFound && (name == kind.Extend || name == kind.Kill):
		code, reason = codes.NotFound, "no_sandbox"
	case outcome == verify.OutcomeNotFound:
		code, reason = codes.NotFound, "no_template"
	case outcome == verify.OutcomeLimit, outcome == verify.OutcomeClosed, outcome == verify.OutcomeTimeQuality:
		code, reason = codes.FailedPrecondition, kind.End(outcome.String())
	}
	return failure(code, reason, "%s", cmp.Or(r.GetReason(), refusalText(name, outcome, r.GetDetail())))
}

func refusalText(name string, outcome verify.OutcomeCode, detail []byte) string {
	var policy ledger.PolicyRefusal
	var rule registry.Refusal
	if own, err := kind.DecodeRefusal(detail); err == nil {
		return own.Hint
	}
	if quota, err := meterkind.DecodeRefusal(detail); err == nil {
		return "cannot reserve the sandbox's usage: " + quota.Hint
	}
	switch {
	case canon.Unmarshal(detail, &rule) == nil:
		return fmt.Sprintf("the token or its delegation does not allow %s (%s)", name, rule.Name)
	case canon.Unmarshal(detail, &policy) != nil:
		return name + " was refused: " + outcome.String()
	case outcome == verify.OutcomeNeedsApproval:
		return name + " cannot wait for approval; exclude it from policies " + strings.Join(policy.Policies, ", ")
	case oversight.KillSwitchHint(policy.Policies) != "":
		return "a kill switch stops this agent; " + oversight.KillSwitchHint(policy.Policies)
	case len(policy.Policies) == 0:
		return "no policy permits " + name
	}
	return name + " is forbidden by policies " + strings.Join(policy.Policies, ", ")
}
