package approvalapi

import (
	"cmp"
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/oversight"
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

	policies []string // that denied the event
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
	return refusal.Status(code, r.Hint, refusal.Info(string(r.Reason), ""))
}

// refusalOf returns nil for an accepted event. explanation replaces the message if it is set.
func refusalOf(name string, outcome verify.OutcomeCode, detail []byte, explanation string) error {
	why := refusal.Decode(name, outcome, detail)
	if why == nil {
		return nil
	}
	r := &Refusal{Outcome: outcome, Refusal: kind.Refusal{Reason: kind.Reason(outcome.String())}}
	if why.Oversight != nil {
		r.Refusal = *why.Oversight
	}
	if why.Policy != nil {
		r.policies = why.Policy.Policies
		if hint := kind.ErasedArgumentsHint(r.policies); hint != "" {
			return errErased(hint)
		}
		if hint := kind.TotalHint(r.policies); hint != "" {
			explanation = hint
		}
	}
	r.Hint = cmp.Or(explanation, refusalText(why))
	return r
}

func refusalText(why *refusal.Refusal) string {
	switch {
	case why.OutsideScope():
		return why.Message + "; both must allow approval.*"
	case why.Policy != nil && why.Outcome == verify.OutcomeNeedsApproval:
		return "the policy changed after this request was opened; request a new approval"
	case why.Policy != nil && len(why.Policy.Policies) == 0:
		return why.Message + ", or a rule read a parameter that is missing or has another type " +
			"(fractions are strings, so send amounts as integers); ask an administrator or approver, who can run creto policy explain"
	}
	return why.Text()
}

// resultError returns nil for an accepted event of a token, and otherwise the error that explains it.
func resultError(name string, r *cretov1.Result) error {
	switch r.GetState() {
	case cretov1.Result_STATE_SEQUENCED, cretov1.Result_STATE_DUPLICATE:
		return refusalOf(name, verify.OutcomeCode(r.GetOutcomeCode()), r.GetDetail(), r.GetReason())
	case cretov1.Result_STATE_CONFLICT:
		return &Refusal{Outcome: verify.OutcomeConflict, Refusal: kind.Refusal{Reason: "conflict", Hint: "the key or execution ID was used for something else"}}
	case cretov1.Result_STATE_INVALID:
		if needsDefinition(r.GetReason()) {
			return errNeedsDefinition
		}
		return status.Error(codes.InvalidArgument, r.GetReason())
	}
	return errNotRecorded
}

// explain adds the rules' own reasons to a denial.
func (a *agent) explain(ctx context.Context, err error) error {
	if r, ok := errors.AsType[*Refusal](err); ok && r.Outcome == verify.OutcomeDenied && len(r.policies) > 0 {
		_ = a.readLocal(ctx, func(s *State) error { // without it, the refusal still names the rules
			r.Hint = oversight.DenialReason(s.View, r.policies)
			return nil
		})
	}
	return err
}
