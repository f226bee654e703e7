package changepreview

import (
	"fmt"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/registry"
)

// RefusedEvent is a handler's refusal of an event.
type RefusedEvent struct {
	Position int // in the request, from 0
	Kind     string
	ledger.Decision
}

// Refused runs the handler of each event, and returns up to limit refusals. Each handler sees the
// writes of the accepted events before it. It needs no cfg.Name.
func Refused(cfg Config, events []change.Event, limit int) (refused []RefusedEvent, err error) {
	p := &preview{Config: cfg, after: newOverlay(cfg.View)}
	if p.signer, err = registry.ResolveIdentity(ledger.RegistryView(p.View), p.Admin, p.View.NextIndex()); err != nil {
		return nil, err
	}
	for i, e := range events {
		k, known := p.Kind(e.Kind)
		if !known {
			return nil, fmt.Errorf("unknown kind %s", e.Kind)
		}
		ev, err := p.confirmed(e)
		if err != nil {
			return nil, err
		}
		d := k.Handler.Decide(p.after, ev, ledger.Stamp{Time: p.Now})
		if d.Outcome.Accepted() {
			p.after.write(d.Writes)
			p.after.events += 1 + uint64(len(d.Leaves))
		} else if refused = append(refused, RefusedEvent{i, e.Kind, d}); len(refused) == limit {
			break
		}
	}
	return refused, nil
}
