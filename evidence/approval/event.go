package approval

import (
	"encoding/json"
	"fmt"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// Event is what the plain proof of a request, vote, claim or report says. Its JSON form is stable.
type Event struct {
	// Decision is request, claim, executed, failed or a vote's choice.
	Decision  string          `json:"decision"`
	By        string          `json:"by"`
	Assurance string          `json:"assurance"`
	Time      string          `json:"time"`
	Refused   string          `json:"refused,omitempty"` // the leaf's outcome, unless it was accepted
	Suggested json.RawMessage `json:"suggested_parameters,omitempty"`
	Requests  []Reference     `json:"requests"`

	SuggestedDigest string `json:"suggested_arguments_digest,omitempty"` // of erasable arguments
	Prompted        bool   `json:"prompted,omitempty"`                   // a claim reports that the client asks the owner
}

// Reference is a request that an event names. Only the request's own proof contains the action.
type Reference struct {
	Request      uint64  `json:"request_id,string"`
	ActionDigest string  `json:"action_digest,omitempty"`
	Action       *Action `json:"action,omitempty"`
}

// Describe returns what a verified event says about approvals, or nil if it says nothing.
func Describe(e *nhi.Event, leaf *verify.Subject) *Event {
	body, err := decodeBody(e.Kind, e.Body)
	if err != nil {
		return nil
	}
	d := &Event{Time: leaf.Time}
	refer := func(request uint64, action nhi.Digest) {
		r := Reference{Request: request}
		if action != (nhi.Digest{}) {
			r.ActionDigest = fmt.Sprintf("%x", action)
		}
		d.Requests = append(d.Requests, r)
	}
	switch b := body.(type) {
	case *kind.RequestBody:
		refer(leaf.Index, b.Action.Digest())
		d.Decision, d.Requests[0].Action = "request", new(actionOf(&b.Action))
	case *kind.DecideBody:
		d.Decision, d.Suggested = b.Choice.String(), b.Parameters
		if b.Arguments != (nhi.Digest{}) {
			d.SuggestedDigest = fmt.Sprintf("%x", b.Arguments)
		}
		for _, ballot := range b.Ballots {
			refer(ballot.Request, ballot.ActionDigest)
		}
	case *kind.ClaimBody:
		d.Decision, d.Prompted = "claim", b.Prompted
		refer(b.Request, b.ActionDigest)
	case *kind.ReportBody:
		d.Decision = resultState(b.Result).String()
		refer(b.Request, nhi.Digest{})
	default:
		return nil
	}
	if leaf.Outcome != verify.OutcomeAccepted.String() && leaf.Outcome != verify.OutcomeAcceptedFlagged.String() {
		d.Refused, body = leaf.Outcome, nil // anyone can name another person in a refused event
	}
	by, assurance := actorOf(body, e.Agent, false)
	d.By, d.Assurance = by.String(), assuranceName(assurance, e.Gateway != nil)
	return d
}

// Complete copies the actions that e cites by digest from another event.
func (e *Event) Complete(other *Event) {
	for i := range e.Requests {
		for _, known := range other.Requests {
			if r := &e.Requests[i]; r.Action == nil && r.ActionDigest == known.ActionDigest {
				r.Action = known.Action
			}
		}
	}
}

// Lines returns the event as aligned lines of text.
func (e *Event) Lines() []string {
	var l lines
	assurance := assuranceText(e.Assurance)
	if e.Assurance == kind.AssurancePasskey.String() {
		assurance = "passkey; verified by the ledger, not by this proof"
	}
	label, decision := "decision", e.Decision
	if _, vote := kind.ParseChoice(e.Decision); !vote {
		label = "event"
	}
	if e.Refused != "" {
		decision += ", REFUSED by the ledger (" + e.Refused + ")"
	}
	l.add(label, "%s", decision)
	l.add("by", "%s (%s)", e.By, assurance)
	l.add("time", "%s", e.Time)
	if e.Prompted {
		l.add("prompt", "the client said that it would ask the agent's owner; this is its report, not a signature")
	}
	for _, r := range e.Requests {
		l.add("request", "%d", r.Request)
		if r.Action != nil {
			l.addAction(r.Action)
		} else if r.ActionDigest != "" {
			l.add("action", "SHA-256 %s; add the proof of leaf %d to this command to see it", r.ActionDigest, r.Request)
		}
	}
	if e.Suggested != nil {
		l.add("suggested", "%s", e.Suggested)
	} else if e.SuggestedDigest != "" {
		l.add("suggested", "%s; their salted digest is %s", missingText[ArgumentsWithheld], e.SuggestedDigest)
	}
	if label == "decision" && e.Refused == "" {
		l.add("counted", "not shown by this proof; see `creto approval evidence`")
	}
	return l
}
