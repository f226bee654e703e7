package budgetapi

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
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
	return refusal(codes.AlreadyExists, "conflict", message, hint)
}

// refusal returns a status with a machine-readable reason.
func refusal(code codes.Code, reason, message, hint string, details ...protoadapt.MessageV1) error {
	info := &errdetails.ErrorInfo{Reason: reason, Domain: "creto"}
	if hint != "" {
		info.Metadata = map[string]string{"hint": hint}
	}
	st, err := status.New(code, message).WithDetails(append(details, info)...)
	if err != nil {
		return err
	}
	return st.Err()
}

// resultError returns nil for an accepted event, and otherwise the status that explains it.
func resultError(r *cretov1.Result, action string, u unit) error {
	outcome := verify.OutcomeCode(r.GetOutcomeCode())
	switch r.GetState() {
	case cretov1.Result_STATE_SEQUENCED, cretov1.Result_STATE_DUPLICATE:
		if outcome.Accepted() {
			return nil
		}
	case cretov1.Result_STATE_CONFLICT:
		return conflict("the idempotency key was used for a different reservation", "use a new key")
	case cretov1.Result_STATE_INVALID:
		return status.Error(codes.InvalidArgument, r.GetReason())
	default:
		return status.Error(codes.Unavailable, "nothing was recorded; retry the same request")
	}
	if why, err := kind.DecodeRefusal(r.GetDetail()); err == nil && outcome == verify.OutcomeQuotaExhausted {
		return exhausted(why, u)
	}
	code, hint := codes.PermissionDenied, ""
	switch outcome {
	case verify.OutcomeNotFound:
		code = codes.NotFound
	case verify.OutcomeConflict:
		code = codes.AlreadyExists
	case verify.OutcomeInvalid:
		code = codes.InvalidArgument
	}
	if action == kind.Reserve {
		hint = "fix the cause, then retry with a new idempotency key"
	}
	return refusal(code, outcome.String(), action+" refused: "+cmp.Or(r.GetReason(), cause(r.GetDetail(), outcome)), hint)
}

// cause returns the text for the detail of a refused event.
func cause(detail []byte, outcome verify.OutcomeCode) string {
	if why, err := kind.DecodeRefusal(detail); err == nil && why.Hint != "" {
		return why.Hint
	}
	var policy ledger.PolicyRefusal
	if canon.Unmarshal(detail, &policy) == nil && len(policy.Policies) > 0 {
		if hint := oversight.KillSwitchHint(policy.Policies); hint != "" {
			return "blocked by policies kill-switch; " + hint
		}
		return "blocked by policies " + strings.Join(policy.Policies, ", ")
	}
	var rule registry.Refusal
	if canon.Unmarshal(detail, &rule) == nil && rule.Name != "" {
		return "the token or its delegation does not allow it on this account (" + rule.Name + ")"
	}
	return outcome.String()
}

// Exhausted returns the API error for a reservation that a quota or a budget refused.
func Exhausted(r *kind.Refusal) error {
	currency, _ := money.Currency(r.Meter)
	return exhausted(r, unit{meter: r.Meter, currency: currency})
}

func exhausted(r *kind.Refusal, u unit) error {
	d := &cretov1.LimitRefusal{
		Account: text(r.Account), LinkId: text(r.Link), Currency: u.currency, Meter: r.Meter, Period: r.Period.Span(r.Last),
		Limit: u.format(r.Limit), Held: u.format(r.Open), Remaining: u.format(r.Remaining), Requested: u.format(r.Want), ResetsAtNs: r.ResetsAt,
	}
	level := "account " + d.Account
	if d.Account == "" {
		level = "delegation " + d.LinkId
	}
	message := fmt.Sprintf("cannot reserve %s: %s has %s left of %s/%s", u.describe(r.Want), level, d.Remaining, u.describe(r.Limit), d.Period)
	if r.ResetsAt != 0 {
		message += " until " + time.Unix(0, r.ResetsAt).UTC().Format(time.RFC3339)
	}
	return refusal(codes.PermissionDenied, verify.OutcomeQuotaExhausted.String(), message, r.Hint+"; retry with a new idempotency key", d)
}
