package lineage

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// RestoreProof returns the encoded [verify.RestoreProof] of a ledger, or nil if it was never restored
// or recovered. handovers are those of its log keys.
func RestoreProof(snap *ledger.Snapshot, handovers [][]byte) ([]byte, error) {
	events, err := keyEvents(snap)
	if err != nil {
		return nil, err
	}
	p, admins, needed := verify.RestoreProof{Handovers: handovers}, map[nhi.ID]bool{}, 0
	for _, e := range events {
		switch e.Leaf.Kind {
		case ledger.KindGenesis:
			p.Genesis = e.Payload
			for _, a := range snap.Genesis().Admins {
				admins[a.ID] = true
			}
		case ledger.KindRestored, ledger.KindRecovered:
			p.Steps = append(p.Steps, verify.RestoreStep{Payload: e.Payload})
			needed = len(p.Steps)
		case registry.KindRegister, registry.KindRotate:
			if e.Signature == nil || !givesAdminKey(e.Payload, admins) {
				continue
			}
			step := verify.RestoreStep{Payload: e.Payload, Signature: e.Signature.Signature}
			if e.Signature.Batch {
				if step.Batch, err = snap.BatchProof(ledger.Tenant{Slot: ledger.SystemSlot}, e.Signature, e.Position); err != nil {
					return nil, err
				}
			}
			p.Steps = append(p.Steps, step)
		}
	}
	if p.Steps = p.Steps[:needed]; needed == 0 {
		return nil, nil
	}
	return canon.Marshal(p)
}

// givesAdminKey reports whether an event registers an admin, whom it adds to admins, or rotates one's key.
func givesAdminKey(payload []byte, admins map[nhi.ID]bool) bool {
	event, err := nhi.DecodeEvent(payload)
	if err != nil {
		return false
	}
	var register registry.RegisterBody
	if event.Kind == registry.KindRegister && canon.Unmarshal(event.Body, &register) == nil && register.Type == registry.Admin {
		admins[register.ID] = true
		return true
	}
	var rotate registry.RotateBody
	return event.Kind == registry.KindRotate && canon.Unmarshal(event.Body, &rotate) == nil && admins[rotate.ID]
}
