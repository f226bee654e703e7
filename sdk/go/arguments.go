package creto

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/mask/mark"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// ErrArgumentsErased means that a request cannot be approved, because nobody can see its arguments.
var ErrArgumentsErased = errors.New("its arguments were erased, so it cannot be approved or edited; deny it, and have the agent request the action again")

// ApprovalArguments returns the JSON object that a request's action runs with, or nil if it was
// erased. Erasable arguments are checked against the request's action digest, and a difference is a
// *MismatchError. Only [CheckApproval] verifies that the agent signed that digest.
//
// If the detail's ArgumentsMasked is set, the object is the node's copy with masks in place of credentials,
// and nothing can check it.
func ApprovalArguments(d *cretov1.ApprovalDetail) (json.RawMessage, error) {
	p := d.GetApproval()
	if len(p.GetArgumentsDigest()) == 0 {
		return p.GetParameters(), nil
	}
	action := kind.Action{Operation: p.GetOperation(), Resource: p.GetResource(), Run: d.GetAction().GetRun(), Parameters: []byte("{}")}
	copy(action.Agent[:], p.GetAgent())
	copy(action.Arguments[:], p.GetArgumentsDigest())
	if d.GetAction() == nil {
		return nil, fmt.Errorf("request %d: the server did not return its arguments; your role must be able to read the request", p.GetRequestId())
	}
	if digest := action.Digest(); !bytes.Equal(digest[:], p.GetActionDigest()) {
		return nil, differs(p.GetRequestId(), "action digest", unknownFields(p, d.GetAction()))
	}
	addendum := nhi.Addendum{Data: []byte(d.GetAction().GetParameters())}
	if d.GetArgumentsErased() && len(addendum.Data) == 0 {
		return nil, nil
	}
	copy(addendum.Salt[:], d.GetArgumentsSalt())
	if isCopy := d.GetArgumentsMasked() && mark.In(addendum.Data); !isCopy && nhi.AddendumDigest(addendum) != action.Arguments {
		return nil, differs(p.GetRequestId(), "parameters", errors.New("the arguments do not match their digest"))
	}
	// In any other form, such as with a repeated name, the approver and the tool could read different values.
	if canonical, err := kind.CanonicalArguments(addendum.Data); err != nil || !bytes.Equal(canonical, addendum.Data) {
		return nil, differs(p.GetRequestId(), "parameters", errors.New("the arguments are not canonical JSON"))
	}
	return addendum.Data, nil
}

// ArgumentsErased reports whether the server says that the request's arguments were erased. Such a
// request can be denied but not approved.
func (q *Question) ArgumentsErased() bool { return q.erasable() && q.Arguments == nil }

func (q *Question) erasable() bool { return q.Body != nil && q.Body.Action.Erasable() }

// CheckDecision returns the error with which [Agent.Decide] would refuse a decision because of the
// request's parameters or the suggested ones.
func (q *Question) CheckDecision(d Decision) (err error) {
	if (d.Choice == kind.Approve || d.Choice == kind.BreakGlass || d.Choice == kind.Edit) && q.ArgumentsErased() {
		return fmt.Errorf("request %d: %w", q.Statement.Request, ErrArgumentsErased)
	}
	if d.Parameters != nil {
		_, err = q.suggestion(d.Parameters)
	}
	return err
}

// suggestion encodes the parameters of an edit in the form that the request's action has.
func (q *Question) suggestion(parameters any) ([]byte, error) {
	if !q.erasable() {
		return kind.Parameters(parameters)
	}
	text, err := json.Marshal(parameters)
	if err != nil {
		return nil, fmt.Errorf("encode parameters: %w", err)
	}
	arguments, err := kind.CanonicalArguments(text)
	if err != nil {
		return nil, err
	}
	if arguments = fromPolicyForm(arguments, q.Arguments); bytes.Equal(arguments, q.Arguments) {
		return nil, &kind.InvalidError{Field: "suggested parameters", Reason: "equal the request's; change them, or approve the request"}
	}
	return arguments, nil
}
