package toolcheck

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// A model reads the texts in this file. Each says whether the tool ran and what to do next.

// NotRun returns an error that tells the model why its call did not run.
func NotRun(format string, args ...any) error {
	return fmt.Errorf("Creto did not run this call: "+format, args...)
}

// EditNote tells the model that a result is for other arguments than its own.
func EditNote(arguments json.RawMessage) string {
	return fmt.Sprintf("An approver replaced the arguments of this call. This result is for the new arguments: %s", arguments)
}

func unconfirmedEdit(d *cretov1.ApprovalDetail, arguments json.RawMessage) error {
	var note string
	if text := d.GetResponse(); text != "" {
		note = fmt.Sprintf("\nApprover's note: %q", text)
	}
	return NotRun("an approver of request %d suggests other arguments, and this session cannot ask its user to confirm them. "+
		"Do not run them yourself; show them to the user, who can ask for them: %s%s%s", d.GetApproval().GetRequestId(), arguments, note, link(d))
}

// pendingEditNote follows the text about a request that waits with an approver's arguments.
func pendingEditNote(arguments json.RawMessage) string {
	return fmt.Sprintf("An approver replaced the arguments of this call. Repeat it with your own arguments; if it is approved, it runs with these: %s", arguments)
}

func invalidArguments(err error) error {
	return NotRun("policy cannot check its arguments: %v. They must be a JSON object of up to %d bytes.", err, kind.MaxArguments)
}

// pendingError means that the call has not started, and that a repeat continues its request.
type pendingError struct{ text, notice string }

// NotYet starts every text about a call that still waits. Inference gateways match it.
const NotYet = "Creto has not run this call yet. "

func (e pendingError) Error() string { return NotYet + e.text }

// IsPending reports whether an error of Authorize asks the model to repeat the call.
func IsPending(err error) bool {
	_, ok := errors.AsType[pendingError](err)
	return ok
}

type deniedError struct{ error }

// IsDenied reports whether an error of Authorize is a person's denial.
func IsDenied(err error) bool {
	_, ok := errors.AsType[deniedError](err)
	return ok
}

func stillWaiting(d *cretov1.ApprovalDetail) error {
	return pendingError{waitingText(d) + "\nTell the user. To keep waiting, call the tool again with the same arguments: that continues this request.", notice(d)}
}

// announcement is for a request that has just opened. The client shows it to the user.
func announcement(d *cretov1.ApprovalDetail) error {
	return pendingError{waitingText(d) + "\nCall the tool again now with the same arguments: that waits for the decision.", notice(d)}
}

// decidedError is for a decision that came too late to run the tool before the client's timeout.
func decidedError(d *cretov1.ApprovalDetail) error {
	return pendingError{text: fmt.Sprintf("Approval request %d is now %s. Call the tool again with the same arguments to continue.",
		d.GetApproval().GetRequestId(), d.GetOutcome())}
}

func waitingText(d *cretov1.ApprovalDetail) string {
	id := d.GetApproval().GetRequestId()
	text := fmt.Sprintf("Approval request %d is pending (required by %s). It waits for %s.", id, strings.Join(d.GetApproval().GetPolicies(), ", "), awaited(d))
	if d.GetOutcome() == "approved" {
		text = fmt.Sprintf("Approval request %d is approved, but on hold until %s.", id, holdEnd(d))
	}
	if cutoff := d.GetApproval().GetRestoredToNs(); cutoff != 0 {
		text += " " + kind.RestoreNotice(cutoff)
	}
	if comments := d.GetComments(); len(comments) > 0 && !comments[len(comments)-1].GetFromAgent() {
		text += fmt.Sprintf(" An approver asks: %q.", comments[len(comments)-1].GetText())
	}
	return text + link(d)
}

// outcomeError explains a request that can no longer be claimed.
func outcomeError(d *cretov1.ApprovalDetail) error {
	id := d.GetApproval().GetRequestId()
	switch outcome := d.GetOutcome(); outcome {
	case "denied":
		who := "an approver"
		if leftToOwner(d) {
			who = "the agent's owner"
		}
		return deniedError{NotRun("%s denied request %d. Reason: %q. Do not repeat the call; tell the user.", who, id, cmp.Or(d.GetResponse(), "none given"))}
	case "responded":
		return NotRun("an approver answered request %d with feedback: %q. Follow it before you call the tool again.", id, d.GetResponse())
	case "expired":
		if cutoff := d.GetApproval().GetRestoredToNs(); cutoff != 0 {
			return NotRun("request %d expired. %s", id, kind.RestoreNotice(cutoff))
		}
		return NotRun("request %d expired before anyone decided. It was not denied. Call the tool again to request a new approval.", id)
	case "claimed", "executed", "failed", "unknown":
		if d.GetApproval().GetAllowed() {
			return NotRun("it repeats an earlier call, which was recorded as request %d and whose state is %s. Check its effect before you call the tool again.", id, outcome)
		}
		return NotRun("an identical earlier call already used approval request %d, whose state is %s. %s", id, outcome, checkEffect)
	default:
		return NotRun("approval request %d is %s. Call the tool again to request a new approval.", id, outcome)
	}
}

func lostError(d *cretov1.ApprovalDetail) error {
	return NotRun("request %d can no longer be found. Either the cluster was restored from an earlier backup, or the agent's token has ended. "+
		"Tell the user; calling the tool again requests a new approval.", d.GetApproval().GetRequestId())
}

const checkEffect = "Check its effect first: calling the tool again requests a new approval to run it again."

// Explain explains the error of an RPC about an operation. It returns other errors unchanged.
func Explain(operation string, err error) error {
	st, ok := status.FromError(err)
	switch reason := reasonOf(err); {
	case !ok:
		return err
	case creto.Unavailable(err):
		return NotRun("the cluster is unavailable, so policy cannot be checked. Try again later. (%s)", st.Message())
	case reason == kind.ReasonTimeQuality:
		return NotRun("%s. Tell the user, and try again later.", refusal.Uncertified)
	case reason == kind.ReasonNotExecutor:
		cause, _, _ := strings.Cut(st.Message(), ";") // the rest is advice for programs
		return NotRun("%s. Call the tool again to request a new approval.", cause)
	case reason == kind.ReasonAlreadyClaimed:
		return NotRun("an identical call already used its approval. %s", checkEffect)
	case st.Code() == codes.Unauthenticated, st.Code() == codes.NotFound && (reason == "" || reason == "not_found"):
		return NotRun("the agent's token is invalid, expired or revoked. Ask the user to run `creto login`, or `creto agent renew` for an agent with its own token, and to restart the agent.")
	case reason == kind.ReasonScope && strings.HasPrefix(operation, "mcp."):
		cause, _, _ := strings.Cut(st.Message(), ";") // the rest does not apply to a personal agent
		return NotRun("%s. Ask the user to run `creto login` again and restart the agent. For an agent with its own token, "+
			"add mcp.* or this server, as in mcp.NAME.*, with `creto agent renew --scope`.", cause)
	case reason == kind.ReasonScope:
		return NotRun("the agent may not request %s. If the user's team is not supervised, the client must restart without the hook, "+
			"or an admin must turn on supervision and the user run `creto login` again. "+
			"Otherwise check that the agent's scope includes tool.*.", operation)
	}
	return NotRun("%s.", strings.TrimSuffix(st.Message(), "."))
}

func reasonOf(err error) kind.Reason {
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok {
			return kind.Reason(info.GetReason())
		}
	}
	return ""
}
