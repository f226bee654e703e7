package changepreview

import (
	"context"
	"slices"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/twoadmins"
)

// Protected reports whether Apply would refuse one of the events unless two admins confirmed them.
// It needs no cfg.Name.
func Protected(ctx context.Context, cfg Config, events []change.Event) (_ bool, err error) {
	last := -1
	for i, e := range events {
		row, _ := adminkinds.Of(e.Kind)
		switch {
		case e.Kind == ledger.KindTenantTwoAdmins:
			return true, nil
		case row.Exempt != adminkinds.Always:
			last = i
		}
	}
	if last < 0 || !ledger.TwoAdmins(cfg.View) {
		return false, nil
	}
	p := &preview{Config: cfg, after: newOverlay(cfg.View)}
	if p.signer, err = registry.ResolveIdentity(ledger.RegistryView(p.View), p.Admin, p.View.NextIndex()); err != nil {
		return false, err
	}
	for _, e := range events[:last+1] {
		if err := ctx.Err(); err != nil {
			return false, err
		}
		ev, err := p.confirmed(e)
		if err != nil {
			return false, err
		}
		if twoadmins.Protects(p.after, ev) {
			return true, nil
		}
		if k, known := p.Kind(e.Kind); known && (changesAccess(e.Kind) || slices.Contains(preparingKinds, e.Kind)) {
			d := k.Handler.Decide(p.after, ev, ledger.Stamp{Time: p.Now})
			if !d.Outcome.Accepted() {
				return false, nil // the change ends here, before any protected event
			}
			p.after.write(d.Writes)
		}
		p.after.events++
	}
	return false, nil
}
