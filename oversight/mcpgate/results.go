package mcpgate

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"

	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/oversight/toolcheck"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// usageRefusal explains usage that the ledger did not accept.
func usageRefusal(r *cretov1.Result) error {
	why := refusal.Decode(meterkind.Usage, verify.OutcomeCode(r.GetOutcomeCode()), r.GetDetail())
	switch {
	case why == nil, r.GetState() != cretov1.Result_STATE_SEQUENCED && r.GetState() != cretov1.Result_STATE_DUPLICATE:
		return toolcheck.NotRun("its usage was not recorded: %s.", cmp.Or(r.GetReason(), "try again"))
	case why.OutsideScope():
		return toolcheck.NotRun("its usage was refused (%s): %s; add `usage` to the agent's scope or its sign-in rule. Tell the user.", why.Outcome, why.Message)
	case why.Currency != "":
		return toolcheck.NotRun("a budget refused it (%s): %s; %s. Tell the user.", why.Outcome, why.Message, refusal.LimitHint(why.Meter, why.Currency))
	case why.Cause == refusal.Quota:
		return toolcheck.NotRun("a quota or budget on %s refused it (%s): %s. Tell the user.", why.Meter.Meter, why.Outcome, refusal.LimitHint(why.Meter, ""))
	}
	return toolcheck.NotRun("its usage was refused (%s): %s. Tell the user.", why.Outcome, cmp.Or(r.GetReason(), why.Text()))
}

// succeeded reports whether a tool's result is valid and not an error.
func succeeded(result Object) bool { return result != nil && string(result["isError"]) != "true" }

func textContent(text string) json.RawMessage {
	return Marshal(map[string]string{"type": "text", "text": text})
}

// toolError returns a result, not a protocol error, because clients show only results to the model.
// The exception is a call that asks for a task: its client accepts only a task or a protocol error.
func toolError(c *call, err error) *jsonrpc.Response {
	if c.params.Child("task") != nil {
		return &jsonrpc.Response{ID: c.request.ID, Error: &jsonrpc.Error{Code: jsonrpc.CodeInvalidRequest, Message: err.Error()}}
	}
	return &jsonrpc.Response{ID: c.request.ID, Result: Marshal(map[string]any{
		"resultType": "complete", "isError": true, "content": []json.RawMessage{textContent(err.Error())},
	})}
}

func editNote(e *execution) string { return toolcheck.EditNote(e.Edited) }

// addEditNote says in a server's result or error that an approver replaced the arguments, if one did.
func addEditNote(resp *jsonrpc.Response, e *execution) {
	if e.Edited == nil {
		return
	}
	if failure, ok := errors.AsType[*jsonrpc.Error](resp.Error); ok {
		failure.Message += "\n" + editNote(e)
	} else if result := ParseObject(resp.Result); result != nil {
		resp.Result = withEditNote(result, e)
	}
}

func withEditNote(result Object, e *execution) json.RawMessage {
	var content []json.RawMessage
	_ = json.Unmarshal(result["content"], &content) // a result can have only structured content
	result["content"] = Marshal(slices.Insert(content, 0, textContent(editNote(e))))
	return Marshal(result)
}
