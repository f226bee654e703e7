package creto

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// parameters returns r.Parameters as canonical JSON.
func (r *Request) parameters() ([]byte, error) {
	if r.Parameters == nil {
		return []byte("{}"), nil
	}
	text, err := json.Marshal(r.Parameters)
	if err != nil {
		return nil, fmt.Errorf("encode parameters: %w", err)
	}
	return kind.CanonicalArguments(text)
}

// action returns the request's action. Without Erasable, a node of release 0.8 would log its parameters.
func (r *Request) action() (*cretov1.ApprovalAction, error) {
	text, err := r.parameters()
	if err != nil {
		return nil, err
	}
	if !hasReservedName(text) {
		text = renameMembers(text, unescapeName)
	}
	return &cretov1.ApprovalAction{Operation: r.Operation, Resource: r.Resource, Run: r.Run, Parameters: string(text), Erasable: true}, nil
}

// unescapeName reverses kind.ContextName.
func unescapeName(name string) string {
	if kind.ContextName(name) == name {
		return name
	}
	return strings.TrimSuffix(name, "_")
}

// hasReservedName reports whether a JSON object has a name that policies reserve. Its names are then
// not those that policies read, but the arguments' own.
func hasReservedName(object []byte) bool {
	var members map[string]json.RawMessage
	_ = json.Unmarshal(object, &members) // anything else has no names
	for name := range members {
		if kind.ContextName(name) != name && !strings.HasSuffix(name, "_") {
			return true
		}
	}
	return false
}

// renameMembers returns a canonical JSON object with other top-level names.
func renameMembers(object []byte, rename func(string) string) []byte {
	var members map[string]json.RawMessage
	_ = json.Unmarshal(object, &members) // anything else has no names
	renamed, changed := make(map[string]json.RawMessage, len(members)), false
	for name, value := range members {
		renamed[rename(name)] = value
		changed = changed || rename(name) != name
	}
	if !changed {
		return object
	}
	text, _ := json.Marshal(renamed) // the values were parsed as JSON
	if canonical, err := kind.CanonicalArguments(text); err == nil {
		return canonical
	}
	return text // longer names exceed the limit, which the next request reports
}
