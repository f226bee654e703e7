package oversight

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/jsonedit"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/kind"
)

// maxSuggestionScan is how many of an agent's latest requests the edge searches for a suggestion.
const maxSuggestionScan = 32

// suggestion is an edited request whose suggestion a new action follows.
type suggestion struct {
	Request uint64 `cbor:"1,keyasint"`
	Barred  bool   `cbor:"2,keyasint,omitzero"` // its author cannot approve the new action
}

// isCodingAction reports whether an operation is a tool call, or what a sandbox does. Its
// arguments can be any program, and an agent waits for its approval only for minutes.
func isCodingAction(operation string) bool {
	return isTool(operation) || strings.HasPrefix(operation, "mcp.") || operation == "run.command" || operation == "git.push" ||
		authz.IsSandboxAction(operation)
}

// followedSuggestions returns the suggestions that a request names or repeats. The edge calls it,
// because Apply cannot read arguments. rules are those that hold the action back.
func (q *Question) followedSuggestions(v ledger.View, rules []string, asksOthers bool) (found []suggestion) {
	var candidates []uint64
	if q.supersedes != 0 {
		candidates = append(candidates, q.supersedes)
	}
	if asksOthers {
		v.Scan(TableByAgent, q.Event.Agent[:], nil, true, func(key, _ []byte) bool {
			if id := keyIndex(key); id != q.supersedes {
				candidates = append(candidates, id)
			}
			return len(candidates) < maxSuggestionScan
		})
	}
	for _, id := range candidates {
		if status, ok := loadStatus(v, id); !ok || status.State != kind.StateDenied {
			continue
		}
		old, _ := load(v, id)
		edit := old.denial()
		if edit == nil || edit.Choice != kind.Edit || old.Agent != q.Event.Agent || old.Action.Operation != q.Action.Operation {
			continue
		}
		before, after := q.argumentsOf(id, old.Action), q.argumentsOf(edit.Index, edit.edited(old.Action))
		if id != q.supersedes && !jsonedit.SameCall(after, q.Arguments) {
			continue
		}
		barred := barsAuthor(v, q.Action.Operation, slices.Concat(rules, old.Policies)) && !jsonedit.OnlyLowers(before, after)
		found = append(found, suggestion{Request: id, Barred: barred})
	}
	return found
}

// argumentsOf returns the arguments of an action in an earlier event, or nil if they are gone.
func (q *Question) argumentsOf(index uint64, a kind.Action) []byte {
	if !a.Erasable() {
		return a.Parameters
	}
	arguments, _ := q.plaintext.StoredAddendum(index, a.Arguments) // nil equals nothing and lowers nothing
	return arguments
}

// barsAuthor reports whether somebody other than its author must approve an edited action.
func barsAuthor(v ledger.View, operation string, rules []string) bool {
	if isCodingAction(operation) {
		return true
	}
	strict := authz.PoliciesBarringAuthors(CurrentPolicy(v).Bundle.Soft)
	return slices.ContainsFunc(rules, func(id string) bool { return slices.Contains(strict, id) })
}
