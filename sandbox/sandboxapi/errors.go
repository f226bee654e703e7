package sandboxapi

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox"
	"github.com/creto-systems/creto/sandbox/kind"
)

// failure returns an error with a reason that clients can act on.
func failure(code codes.Code, reason kind.End, format string, args ...any) error {
	return failureWithHint(code, reason, fmt.Sprintf(format, args...), "")
}

// failureWithHint is failure for a reason that has several causes, which need different hints.
func failureWithHint(code codes.Code, reason kind.End, message, hint string) error {
	details := []protoadapt.MessageV1{refusal.Info(string(reason), hint)}
	if reason == kind.EndNoCapacity {
		details = append(details, &errdetails.RetryInfo{RetryDelay: durationpb.New(time.Second)})
	}
	return refusal.Status(code, message, details...).Err()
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

// errCreatorExpired explains the reason "revoked" if an expiry caused it, and otherwise returns nil.
func errCreatorExpired(st *state, i *sandbox.Info, end kind.End, now int64) error {
	if end != kind.EndRevoked {
		return nil
	}
	token, err := registry.ResolveToken(ledger.RegistryView(st), i.Session.Token, st.NextIndex())
	if err != nil || token.Short || !errors.Is(token.Live(cmp.Or(i.Session.Ended, now)), registry.CodeExpired) {
		return nil
	}
	expired := time.Unix(0, token.Until).UTC().Format(time.RFC3339)
	return failureWithHint(codes.FailedPrecondition, end,
		fmt.Sprintf("sandbox %d was stopped because the token that created it expired at %s", i.Claim, expired),
		"create sandboxes with a token that outlasts them, a login or a workload's token")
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
	why := refusal.Decode(name, outcome, r.GetDetail())
	if why == nil {
		return nil
	}
	if why.Cause == refusal.Quota {
		currency, _ := money.Currency(why.Meter.Meter)
		standard, _ := limits.StandardMeters(why.Meter.Meter)
		return refusal.Exhausted(why.Meter, standard, currency,
			fmt.Sprintf("a sandbox reserves %s of usage at its limits; raise the budget or lower the limits", time.Duration(kind.DepositTime)))
	}
	code, reason, hint := codes.PermissionDenied, kind.End("denied"), ""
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
	default:
		hint = deniedHints[why.Cause]
	}
	text := why.Text()
	if why.Meter != nil {
		text = "cannot reserve the sandbox's usage: " + text
	} else if why.Cause == refusal.Policy || why.Message == "" {
		text = name + " was refused: " + text
	}
	return failureWithHint(code, reason, cmp.Or(r.GetReason(), text), hint)
}

// deniedHints are for the causes of the reason "denied" that no change of scope or policy fixes.
var deniedHints = map[refusal.Cause]string{
	refusal.KillSwitch: "retry after the kill switch is cleared",
	refusal.Domain:     "fix the cause, then retry",
}
