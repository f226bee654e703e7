package approvalapi

import (
	"bytes"
	"encoding/json"

	"github.com/creto-systems/creto/internal/jsonedit"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/mask"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Arguments returns what readers get of the action in a request's event: its JSON object with masks in
// place of credentials. It returns nil if the arguments were erased.
func (s *State) Arguments(request uint64, a *kind.Action) []byte {
	return mask.Arguments(s.exactArguments(request, a)).Data
}

// exactArguments is for policy and for comparisons. No reader may get its result.
func (s *State) exactArguments(request uint64, a *kind.Action) []byte {
	data, _, _ := s.either(a.Parameters, request, a.Arguments) // Read returns the error
	return data
}

// ProvableArguments returns an erasable action's addendum if it can be disclosed, and otherwise its masked
// copy. The salt stays secret then, because with it a reader could test guesses against the digest.
func (s *State) ProvableArguments(request uint64, a *kind.Action) (exact *nhi.Addendum, masked []byte) {
	addendum, ok := s.SaltedAddendum(request, a.Arguments)
	if !ok {
		return nil, nil
	}
	if c := mask.Arguments(addendum.Data); c.Changed {
		return nil, c.Data
	}
	return &addendum, nil
}

// addArguments sets the parameters and the suggested ones. Only the agent, which runs them, gets them exact.
func (s *State) addArguments(d *cretov1.ApprovalDetail, a *oversight.Approval, forAgent bool) {
	arguments, suggested := nhi.Addendum{Data: a.Action.Parameters}, a.Suggested
	if a.Action.Erasable() {
		var ok bool
		arguments, ok = s.SaltedAddendum(a.ID, a.Action.Arguments)
		d.ArgumentsErased, suggested = !ok, s.Addendum(a.Denial, a.SuggestedArguments)
	}
	c := mask.Arguments(arguments.Data)
	if d.Credentials = uint32(c.Credentials); !forAgent {
		d.ArgumentsMasked, arguments.Data, suggested = c.Changed, c.Data, mask.Arguments(suggested).Data
	}
	d.Action.Parameters, d.SuggestedParameters = string(arguments.Data), string(suggested)
	if a.Action.Erasable() && !d.ArgumentsErased && !d.ArgumentsMasked {
		d.ArgumentsSalt = arguments.Salt[:]
	}
}

// KeepCredentials returns a canonical suggestion with the request's credentials in place of their masks, if
// it only lowers amounts. Any other edit could send a credential elsewhere, so the edge refuses its masks.
func (s *State) KeepCredentials(a *oversight.Approval, suggestion []byte) []byte {
	exact := s.exactArguments(a.ID, &a.Action)
	c := mask.Arguments(exact)
	var original, shown, edited map[string]json.RawMessage
	if !c.Changed || !jsonedit.OnlyLowers(c.Data, suggestion) ||
		json.Unmarshal(exact, &original) != nil || json.Unmarshal(c.Data, &shown) != nil || json.Unmarshal(suggestion, &edited) != nil {
		return suggestion
	}
	for name, value := range original {
		if edited[name] != nil && bytes.Equal(edited[name], shown[name]) {
			edited[name] = value
		}
	}
	text, _ := json.Marshal(edited) // its values are valid
	if canonical, err := kind.CanonicalArguments(text); err == nil {
		return canonical
	}
	return suggestion
}

// MaskAddendum returns the copy that readers get of an event's addendum, or nil if they get the addendum.
func MaskAddendum(kindName string, payload []byte, a nhi.Addendum) []byte {
	if kindName != kind.Request && kindName != kind.Decide && kindName != control.KindUnchecked {
		return nil
	}
	// An approver's reason and an action's origin are not the call's text, and evidence needs them.
	if ev, err := nhi.DecodeEvent(payload); err == nil {
		request, _ := kind.DecodeRequestBody(ev.Body)
		body, _ := kind.DecodeBody(kindName, ev.Body)
		decision, _ := body.(*kind.DecideBody)
		if digest := nhi.AddendumDigest(a); request != nil && digest == request.Memory || decision != nil && digest == decision.Reason {
			return nil
		}
	}
	if c := mask.Arguments(a.Data); c.Changed {
		return c.Data
	}
	return nil
}
