package kind

import (
	"fmt"

	"github.com/creto-systems/creto/nhi"
)

// Causes is the system leaf that names who else caused a request. It follows the request, has the body
// CausesBody, and needs feature level 7.
const Causes = "system.approval.causes"

// MaxCauses is the most causes of one request.
const MaxCauses = 64

// The roles of a Cause.
const (
	CauseSuggestion = "suggestion" // wrote the action, as an edit of an earlier request
	CauseStarter    = "starter"    // started the CI job
	CauseAgent      = "agent"      // registered an agent of the delegation chain
	CauseDelegation = "delegation" // assigned the delegation to its owner
	CauseToken      = "token"      // created the request's token
	CauseBinding    = "binding"    // bound the workload that obtained the token
)

var causePhrases = map[string]string{
	CauseSuggestion: "suggested this action",
	CauseStarter:    "started the CI job",
	CauseAgent:      "created the agent",
	CauseDelegation: "named the agent's owner",
	CauseToken:      "created the agent's API key",
	CauseBinding:    "let the workload use the agent",
}

// Cause is a person outside a request's delegation chain who had a part in it.
type Cause struct {
	Role   string `cbor:"1,keyasint"`
	Human  nhi.ID `cbor:"2,keyasint,omitzero"` // zero for a starter who was not identified
	Index  uint64 `cbor:"3,keyasint"`          // of the event in which they had that part
	Barred bool   `cbor:"4,keyasint,omitzero"` // they cannot decide the request
}

// CausesBody is the body of Causes.
type CausesBody struct {
	Request uint64  `cbor:"1,keyasint"`
	Causes  []Cause `cbor:"2,keyasint"`
}

// CausePhrase says what a person in a role did, or returns "" for an unknown role.
func CausePhrase(role string) string { return causePhrases[role] }

// CauseSentence describes a cause to a reader. name is empty if the person was not identified. job
// describes a starter's job, and can be empty.
func CauseSentence(role, name, job string, barred bool) string {
	if job != "" {
		job = " (" + job + ")"
	}
	switch {
	case name == "":
		return fmt.Sprintf("Starter not identified%s: the CI job's starter may be able to approve this.", job)
	case barred:
		return fmt.Sprintf("%s %s%s, and cannot approve the request.", name, CausePhrase(role), job)
	}
	return fmt.Sprintf("%s %s%s, and is not barred from approving the request.", name, CausePhrase(role), job)
}
