package budgetapi

import (
	"cmp"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// invalid marks an error as the caller's. It returns nil for nil.
func invalid(err error) error {
	if err == nil {
		return nil
	}
	return status.Error(codes.InvalidArgument, err.Error())
}

func conflict(message, hint string) error {
	return failure(codes.AlreadyExists, "conflict", message, hint)
}

// failure returns a status with a machine-readable reason.
func failure(code codes.Code, reason, message, hint string) error {
	return refusal.Status(code, message, refusal.Info(reason, hint)).Err()
}

// outcomeCodes has the status code of each outcome that is not PermissionDenied.
var outcomeCodes = map[verify.OutcomeCode]codes.Code{
	verify.OutcomeNotFound: codes.NotFound,
	verify.OutcomeConflict: codes.AlreadyExists,
	verify.OutcomeInvalid:  codes.InvalidArgument,
}

// resultError returns nil for an accepted event, and otherwise the status that explains it.
func resultError(r *cretov1.Result, action string, u unit) error {
	why := refusal.Decode(action, verify.OutcomeCode(r.GetOutcomeCode()), r.GetDetail())
	counted := why != nil && strings.Contains(why.Text(), kind.CountedBeforeRestore) // a new key would repeat the job
	switch r.GetState() {
	case cretov1.Result_STATE_SEQUENCED, cretov1.Result_STATE_DUPLICATE:
	case cretov1.Result_STATE_CONFLICT:
		if !counted {
			return conflict("the idempotency key was used for a different reservation", "use a new key")
		}
		return failure(codes.AlreadyExists, "conflict", action+" refused: "+why.Text(), "")
	case cretov1.Result_STATE_INVALID:
		return status.Error(codes.InvalidArgument, r.GetReason())
	default:
		return status.Error(codes.Unavailable, "nothing was recorded; retry the same request")
	}
	if why == nil {
		return nil
	}
	if why.Cause == refusal.Quota {
		return refusal.Exhausted(why.Meter, u.quota.Meter, u.currency, refusal.LimitHint(why.Meter, u.currency))
	}
	text, hint := why.Text(), ""
	if why.OutsideScope() {
		text += "; both must allow it on this account"
	}
	if action == kind.Reserve && !counted {
		hint = "fix the cause, then retry with a new idempotency key"
	}
	return failure(cmp.Or(outcomeCodes[why.Outcome], codes.PermissionDenied), why.Outcome.String(), action+" refused: "+cmp.Or(r.GetReason(), text), hint)
}
