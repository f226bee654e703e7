package run

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	approvalkind "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/mask/mark"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
)

// Values of Action.Decision.
const (
	Allowed        = "allowed"         // by policy
	NeededApproval = "needed_approval" // and the run has no claim, denial or expiry for it
	Approved       = "approved"
	Prompted       = "prompted" // the client said that it would ask the agent's owner
	Denied         = "denied"
	Expired        = "expired"
)

// Values of Action.Outcome.
const (
	NotStarted = "not_started" // the run never claimed it
	Unknown    = "unknown"     // there is no report, so it may have happened
	Executed   = "executed"
	Failed     = "failed"
)

// Action is a command, tool call, push or egress request that the ledger accepted.
type Action struct {
	ID        uint64          `json:"id,string"`
	Time      string          `json:"time"`
	Operation string          `json:"operation"`
	Resource  string          `json:"resource"`
	Arguments json.RawMessage `json:"arguments"`                           // null if they were erased or left out
	Masked    json.RawMessage `json:"unproved_masked_arguments,omitempty"` // if they have a credential
	Decision  string          `json:"decision"`
	Outcome   string          `json:"outcome"`
	// Approval has the votes, if the action needed approval and the downloader could read them.
	Approval *approval.Summary `json:"approval,omitempty"`
}

// Denial is a refused model call or action, or an action that a person denied.
type Denial struct {
	ID        uint64          `json:"id,string"`
	Operation string          `json:"operation"`
	Subject   string          `json:"subject"` // for display
	Arguments json.RawMessage `json:"arguments,omitempty"`
	Reason    string          `json:"reason"`
}

// readAction decodes a request, and sets e.Arguments to the addendum that it names.
func readAction(e *event) (*Action, error) {
	b, err := approvalkind.DecodeRequestBody(e.body)
	if err != nil {
		return nil, err
	}
	a := &Action{ID: e.Index, Time: formatTime(e.Time), Operation: b.Action.Operation, Resource: b.Action.Resource}
	if !b.Action.Erasable() {
		a.Arguments = b.Action.Parameters
	}
	for _, addendum := range e.addenda {
		if nhi.AddendumDigest(addendum) != b.Action.Arguments {
			continue
		}
		if !json.Valid(addendum.Data) {
			return nil, errors.New("the arguments are not JSON")
		}
		a.Arguments, e.Arguments = addendum.Data, &addendum
	}
	if e.Masked != nil && (a.Arguments != nil || !json.Valid(e.Masked) || !mark.In(e.Masked)) {
		return nil, errors.New("the masked copy replaces nothing")
	}
	a.Masked = e.Masked
	return a, nil
}

// addRefusal lists a refused call or request. A refused event can have any body.
func (r *record) addRefusal(e *event) error {
	d := Denial{ID: e.Index, Operation: e.Kind, Reason: e.Outcome.Code.String()}
	switch e.Kind {
	case meterkind.CallReserve:
		if b, err := meterkind.DecodeCallReserveBody(e.body); err == nil {
			d.Subject = quote(b.Model)
		}
		if refusal, err := meterkind.DecodeRefusal(e.Detail); err == nil && e.Outcome.Code == verify.OutcomeLimit {
			d.Reason += ": " + refusal.Hint // it names the run's budget
		}
	case approvalkind.Request:
		if a, err := readAction(e); err == nil {
			d.Operation, d.Subject, d.Arguments = a.Operation, a.Subject(), a.Arguments
		}
		if refusal, err := approvalkind.DecodeRefusal(e.Detail); err == nil {
			if refusal.Reason == approvalkind.ReasonDuplicate || refusal.Reason == approvalkind.ReasonNotNeeded {
				return errForeign // nothing was denied
			}
			d.Reason += ": " + string(refusal.Reason)
		}
	default:
		return errForeign
	}
	// This is ledger.PolicyRefusal. The browser verifier cannot import that package.
	var policy struct {
		Chains []string `cbor:"1,keyasint,omitempty"`
		Rules  []string `cbor:"2,keyasint,omitempty"`
	}
	if canon.Unmarshal(e.Detail, &policy) == nil && len(policy.Rules) > 0 {
		d.Reason += " by rule " + quote(policy.Rules...)
	}
	r.denials = append(r.denials, d)
	return nil
}

// maxExcerpt is how many characters of a tool call's arguments are displayed.
const maxExcerpt = 300

// Subject describes the arguments: a command line, a push's refs, a request's method and URL, or the
// start of the JSON.
func (a *Action) Subject() string {
	var command runspec.Command
	var push runspec.Push
	var request struct {
		Method, Host, Path string
		Port               uint16
		Updates            json.RawMessage // of a push that git.push did not decide
	}
	switch delivery := a.deliverySubject(); {
	case a.Masked != nil:
		return "(masked, unproved) " + (&Action{Operation: a.Operation, Arguments: a.Masked}).Subject()
	case a.Arguments == nil:
		return "(arguments erased or left out)"
	case delivery != "":
		return delivery
	case a.Operation == kind.ActionCommand && json.Unmarshal(a.Arguments, &command) == nil:
		return commandText(command.Argv)
	case a.Operation == kind.ActionPush && json.Unmarshal(a.Arguments, &push) == nil:
		var updates []string
		for _, u := range push.Updates {
			updates = append(updates, updateText(u))
		}
		return quote(push.Host+push.Repository) + ": " + strings.Join(updates, ", ")
	case a.Operation == kind.ActionRequest && json.Unmarshal(a.Arguments, &request) == nil && request.Updates == nil:
		return quote(request.Method) + " " + quote(fmt.Sprintf("%s:%d%s", request.Host, request.Port, request.Path))
	}
	return excerpt(string(a.Arguments))
}

// commandText shortens the settings that `creto run` puts before the user's arguments.
func commandText(argv []string) string {
	words := make([]string, len(argv))
	for i, arg := range argv {
		words[i] = quote(arg)
		if value, ok := strings.CutPrefix(arg, "--managed-settings="); ok && argv[0] == "claude" {
			words[i] = fmt.Sprintf("--managed-settings=…(%d bytes)", len(value))
		}
	}
	return strings.Join(words, " ")
}

func updateText(u runspec.Update) string {
	switch {
	case strings.Trim(u.New, "0") == "":
		return fmt.Sprintf("delete %s at %s", quote(u.Ref), quote(u.Old))
	case strings.Trim(u.Old, "0") == "":
		return fmt.Sprintf("create %s at %s", quote(u.Ref), quote(u.New))
	}
	return fmt.Sprintf("move %s from %s to %s", quote(u.Ref), quote(u.Old), quote(u.New))
}
