package wire

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/jsontext"
	"slices"

	"github.com/creto-systems/creto/meter/kind"
)

// FunctionCallID names a Gemini function call that has no ID, by its name and its arguments. The
// result does not depend on how a client formats or orders the arguments.
func FunctionCallID(name string, args []byte) string {
	text := jsontext.Value(slices.Clone(trim(args)))
	if value(text).null() {
		text = jsontext.Value("{}")
	}
	_ = text.Canonicalize() // malformed arguments are hashed as they are
	sum := sha256.Sum256(text)
	return name + "#" + hex.EncodeToString(sum[:16])
}

func geminiCallID(call value) string {
	if id := call.get("id").text(); id != "" {
		return id
	}
	return FunctionCallID(call.get("name").text(), call.get("args"))
}

// geminiToolResults returns the function responses after the model's last turn.
func geminiToolResults(r *Request) []ToolResult {
	isModel := func(i int) bool { return r.items[i].text.get("role").text() == "model" }
	end := len(r.items)
	for end > 0 && !isModel(end-1) {
		end--
	}
	start := end // a client can keep each chunk of a stream as a turn
	for start > 0 && isModel(start-1) {
		start--
	}
	calls := geminiParts(r.items[start:end], "functionCall")
	calls = calls[:min(len(calls), kind.MaxToolCalls)]
	type identity struct{ id, name string }
	unanswered := make([]identity, len(calls))
	for i, call := range calls {
		unanswered[i] = identity{call.get("id").text(), call.get("name").text()}
	}
	var results []ToolResult
	for _, v := range geminiParts(r.items[end:], "functionResponse") {
		response, own := v.get("response"), identity{v.get("id").text(), v.get("name").text()}
		result := ToolResult{CallID: own.id, IsError: !response.get("error").empty()}
		for _, name := range []string{"error", "output", "result"} {
			result.Start = cmp.Or(result.Start, textStart(response.get(name)))
		}
		// Without IDs, the responses of one function are in the order of its calls.
		i := slices.IndexFunc(unanswered, func(c identity) bool {
			return c.name == own.name && (c.id == own.id || c.id == "" || own.id == "")
		})
		if i >= 0 {
			result.Name, result.Input = own.name, string(calls[i].get("args"))
			if own.id == "" {
				result.CallID = geminiCallID(calls[i])
			}
			calls, unanswered = slices.Delete(calls, i, i+1), slices.Delete(unanswered, i, i+1)
		}
		result.CallID = cmp.Or(result.CallID, own.name)
		results = append(results, result)
	}
	return results
}

// geminiParts returns one field of each part that has it.
func geminiParts(turns []extent, name string) []value {
	var found []value
	for _, turn := range turns {
		for part := range turn.text.get("parts").repeated() {
			if v := part.protoField(name); !v.null() {
				found = append(found, v)
			}
		}
	}
	return found
}
