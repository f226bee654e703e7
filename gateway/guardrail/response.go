package guardrail

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/gateway/wire"
)

const maxReason = 500 // characters

func readVerdict(body []byte, sent []wire.Entry) (Result, error) {
	// Only the action has a fixed type, so that an odd reason cannot turn a block into a failure.
	var fields map[wire.Field]json.RawMessage
	var action, reason string
	if json.Unmarshal(body, &fields) != nil || json.Unmarshal(fields["action"], &action) != nil {
		return Result{}, Problem("its answer is not a JSON object with an action")
	}
	_ = json.Unmarshal(fields["blocked_reason"], &reason)
	r := Result{Reason: fmt.Sprintf("%.*s", maxReason, strings.Join(strings.Fields(fmt.Sprintf("%.*s", 8*maxReason, reason)), " "))}
	changed := func(f wire.Field) bool { return changes(fields[f], listOf(sent, f)) }
	switch {
	case action == "BLOCKED":
		r.Verdict = Blocked
	// LiteLLM applies changed fields whatever the action is, so services can rely on that.
	case action == "GUARDRAIL_INTERVENED", slices.ContainsFunc(wire.Fields, changed):
		r.Verdict = Rewrite
	case action == "NONE":
		r.Verdict = Passed
	default:
		return Result{}, Problem("its action is not NONE, BLOCKED or GUARDRAIL_INTERVENED")
	}
	return r, nil
}

// changes reports whether a field of a response is neither empty nor what was sent.
func changes(field json.RawMessage, sent [][]byte) bool {
	var list []json.RawMessage
	if field != nil && json.Unmarshal(field, &list) != nil {
		return true
	}
	return len(list) > 0 && !slices.EqualFunc(list, sent, sameJSON)
}

// sameJSON ignores spaces, escapes and the order of members. It can change got.
func sameJSON(got json.RawMessage, want []byte) bool {
	if bytes.Equal(got, want) {
		return true
	}
	a, b := jsontext.Value(got), jsontext.Value(want).Clone()
	return a.Canonicalize() == nil && b.Canonicalize() == nil && bytes.Equal(a, b)
}
