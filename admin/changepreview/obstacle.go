package changepreview

import (
	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/nhi/registry"
)

// Obstacle returns why the ledger would refuse a change request that has only one event, or "".
func Obstacle(cfg Config, e change.Event) string {
	twoAdmins := ledger.TwoAdmins(cfg.View)
	k, known := cfg.Kind(e.Kind)
	if isConfirmable := ledger.ConfirmableOnRequest(e.Kind) || twoAdmins && ledger.ConfirmableUnderTwoAdmins(e.Kind); !known || !isConfirmable {
		return "a passkey cannot confirm it"
	}
	signer, err := registry.ResolveIdentity(ledger.RegistryView(cfg.View), cfg.Admin, cfg.View.NextIndex())
	if err != nil {
		return err.Error()
	}
	ev, err := (&preview{Config: cfg, signer: signer}).confirmed(e)
	if err != nil {
		return err.Error()
	}
	if twoAdmins {
		ev.Second = cfg.Admin // handlers only ask whether there is one
	}
	d := k.Handler.Decide(cfg.View, ev, ledger.Stamp{Time: cfg.Now})
	if why := refusal.Decode(e.Kind, d.Outcome, d.Detail); why != nil {
		return why.Text()
	}
	return ""
}
