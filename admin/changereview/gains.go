package changereview

import (
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
)

// gain says what the sender of an event gains, beyond the change itself. NAME stands for a field of
// the body.
type gain struct{ text, field string }

func gainOf(e *event) (_ gain, ok bool) {
	switch b := e.body.(type) {
	case *registry.TokenCreateBody:
		return gain{"The sender gets an API key of NAME, and can use it until it expires.", "Agent"}, true
	case *registry.RegisterBody:
		return gain{"The sender chose the signing key of NAME, and can sign in its name.", "ID"}, len(b.Public) > 0
	case *oversight.InviteBody:
		return sharedInvitation, mailedTo(e) == ""
	case *outbox.SetBody:
		return gain{"The sender chose the secrets of the channel NAME. Whoever controls a channel sees approval requests, and can decide those that accept it.", "Name"}, true
	}
	return gain{text: "The sender gets a read token, and can read the tenant with it until it expires."}, e.Kind == ledger.KindReadTokenAdd
}

// gains returns one warning for each thing that the sender gains from any event.
func (d *describer) gains(events []*event) (warnings []string) {
	var order []gain
	sources := make(map[gain][]*event)
	for _, e := range events {
		g, ok := gainOf(e)
		if !ok {
			continue
		}
		if sources[g] == nil {
			order = append(order, g)
		}
		sources[g] = append(sources[g], e)
	}
	for _, g := range order {
		var names []string
		for _, e := range sources[g][:min(len(sources[g]), maxNamed)] {
			if g.field != "" {
				names = append(names, d.value(e, g.field))
			}
		}
		warnings = append(warnings, strings.Replace(g.text, "NAME", someOf(names, len(sources[g])), 1))
	}
	return warnings
}
