package toolcheck

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// suggestedArguments returns the arguments that an approver put in place of the original ones.
func suggestedArguments(d *cretov1.ApprovalDetail, original []byte) (json.RawMessage, error) {
	switch {
	case d.GetSuggestedParameters() == "":
		return nil, fmt.Errorf("the approver's edit of request %d was erased", d.GetApproval().GetRequestId())
	case len(d.GetApproval().GetArgumentsDigest()) > 0:
		return kind.CanonicalArguments([]byte(d.GetSuggestedParameters()))
	}
	// The request has plain parameters, as a raise does.
	return fromPlain(d.GetSuggestedParameters(), original)
}

// fromPlain reverses kind.PlainParameters, using the original arguments to restore types.
func fromPlain(parameters string, original []byte) (json.RawMessage, error) {
	var suggested, before map[string]any
	if err := decode([]byte(parameters), &suggested); err != nil {
		return nil, fmt.Errorf("read the suggested parameters: %w", err)
	}
	_ = decode(original, &before) // a call can have no arguments
	args := make(map[string]any, len(suggested))
	for name, value := range suggested {
		if kind.ContextName(name) != name {
			name = strings.TrimSuffix(name, "_")
		}
		args[name] = value
	}
	text, err := json.Marshal(toArgument(args, before))
	if err != nil {
		return nil, err
	}
	return kind.CanonicalArguments(text)
}

// toArgument restores the numbers and nulls that the original value had in the same places.
func toArgument(value, original any) any {
	switch v := value.(type) {
	case string:
		if _, wasNumber := original.(json.Number); wasNumber {
			if _, err := strconv.ParseFloat(v, 64); err == nil && json.Valid([]byte(v)) {
				// Only if it converts back, because the claim must match the suggestion.
				if p, _ := kind.PlainNumber(json.Number(v)); p == value {
					return json.Number(v)
				}
			}
		}
	case []any:
		if before, _ := original.([]any); len(before) > 0 {
			for i := range v {
				v[i] = toArgument(v[i], before[min(i, len(before)-1)])
			}
		}
	case map[string]any:
		before, _ := original.(map[string]any)
		for name, member := range before {
			if _, ok := v[name]; ok || member == nil {
				v[name] = toArgument(v[name], member)
			}
		}
	}
	return value
}

// decode parses JSON without rounding numbers.
func decode(text []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	return d.Decode(v)
}
