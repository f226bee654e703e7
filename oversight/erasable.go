package oversight

import (
	"context"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/mask/mark"
)

var errArgumentsMissing = &kind.InvalidError{Field: "arguments", Reason: "are not among the event's addenda"}

// errSuggestsMask keeps a tool from running with a mask as its password. The ledger does not put the value
// back, because the approver could then move it to where they can read it.
var errSuggestsMask = &kind.InvalidError{
	Field: "suggested parameters", Reason: "have a mask; replace it, for example with an environment variable, or respond with feedback instead",
}

// checkEditForm repeats request.checkEditForm at the edge, because a refused event stays in the log
// with its parameters.
func checkEditForm(_ context.Context, v ledger.View, ev *nhi.Event, _ *nhi.PublicKey) error {
	body, err := kind.DecodeBody(ev.Kind, ev.Body)
	if b, ok := body.(*kind.DecideBody); ok && b.Choice == kind.Edit {
		if mark.In(b.Parameters) {
			return errSuggestsMask
		}
		if r, ok := load(v, b.Ballots[0].Request); ok {
			return r.checkEditForm(b)
		}
	}
	return err
}

// checkEditForm requires a suggestion to be erasable exactly if the action is.
func (r *request) checkEditForm(b *kind.DecideBody) error {
	switch addendum := b.Arguments != (nhi.Digest{}); {
	case r.Action.Erasable() && !addendum:
		return &kind.InvalidError{Field: "parameters", Reason: "of an erasable action must be suggested as an addendum; upgrade your client"}
	case !r.Action.Erasable() && addendum:
		return &kind.InvalidError{Field: "arguments", Reason: "can replace only those of an erasable action; suggest parameters instead"}
	}
	return nil
}

// edited returns an action with the suggestion of an edit.
func (one *voteRow) edited(a kind.Action) kind.Action {
	if a.Erasable() {
		a.Arguments = one.Arguments
	} else {
		a.Parameters = one.Parameters
	}
	return a
}

// erased reports whether the request has lost its arguments.
func (r *request) erased(v ledger.View) bool {
	return r.Action.Erasable() && ledger.AddendaErased(v, r.id)
}

func (r *request) refuseErased() ledger.Decision {
	return refuse(verify.OutcomeClosed, kind.Refusal{
		Reason: kind.ReasonErased, State: r.status.State, Hint: "the action's arguments were erased; the agent must request it again with a new idempotency key",
	})
}
