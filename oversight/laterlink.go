package oversight

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// checkLaterDelegation decides about a claim whose token is from after a renewal or an edit of its
// agent. The claim names the request's delegation, as evidence requires. The token's own must be
// newer, have the same people and agents, and allow the action too.
func (o *Oversight) checkLaterDelegation(v ledger.View, ev *ledger.Event, r *requestRow, at int64) *ledger.Decision {
	if ev.Token == nil || ev.Token.Link == ev.Link {
		return nil
	}
	chain, err := registry.ResolveChain(ledger.RegistryView(v), ev.Token.Link, v.NextIndex())
	if err != nil || chain.Since < ev.Chain.Since || !slices.Equal(chain.Members(), ev.Chain.Members()) {
		return new(refuse(verify.OutcomeUnauthorized, kind.Refusal{
			Reason: kind.ReasonNotExecutor, Hint: "the agent has another owner or delegation than when it asked; request the action again with a new idempotency key",
		}))
	}
	event := *ev.Event
	event.Link = ev.Token.Link
	if err := o.covered(v, &ledger.Event{Event: &event, Chain: chain}, r, at); err != nil {
		return new(refuse(ledger.OutcomeOf(registry.CodeOf(err)), kind.Refusal{
			Reason: kind.ReasonScope, Hint: "the agent's current delegation does not cover the action: " + err.Error(),
		}))
	}
	return nil
}
