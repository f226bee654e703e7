package lineage

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// RestoreProof returns the encoded [verify.RestoreProof] of a ledger. handovers are those of its log
// keys. Before the first restore or recovery, it has only the changes of admins, which clients save.
func RestoreProof(snap *ledger.Snapshot, handovers [][]byte) ([]byte, error) {
	events, err := acceptedEvents(snap, ledger.KindGenesis, ledger.KindRestored, ledger.KindRecovered,
		registry.KindRegister, registry.KindRotate, registry.KindSuspend, registry.KindResume, registry.KindRevoke)
	if err != nil {
		return nil, err
	}
	p, admins := verify.RestoreProof{Genesis: []byte{}, Steps: []verify.RestoreStep{}}, map[nhi.ID]bool{}
	var genesis []byte
	for _, e := range events {
		switch e.Leaf.Kind {
		case ledger.KindGenesis:
			genesis = e.Payload
			for _, a := range snap.Genesis().Admins {
				admins[a.ID] = true
			}
		case ledger.KindRestored, ledger.KindRecovered:
			p.Steps = append(p.Steps, verify.RestoreStep{Payload: e.Payload})
			p.Genesis, p.Handovers = genesis, handovers // only a statement needs them, and the proof is public
		default:
			if e.Signature == nil || !changesAdmin(e.Payload, admins) {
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
	return canon.Marshal(p)
}

// changesAdmin reports whether an event registers an admin, whom it adds to admins, or changes one's
// key or status.
func changesAdmin(payload []byte, admins map[nhi.ID]bool) bool {
	event, err := nhi.DecodeEvent(payload)
	if err != nil {
		return false
	}
	switch event.Kind {
	case registry.KindRegister:
		var b registry.RegisterBody
		if canon.Unmarshal(event.Body, &b) != nil || b.Type != registry.Admin {
			return false
		}
		admins[b.ID] = true
		return true
	case registry.KindRotate:
		var b registry.RotateBody
		return canon.Unmarshal(event.Body, &b) == nil && admins[b.ID]
	}
	var b registry.StatusBody
	return canon.Unmarshal(event.Body, &b) == nil && admins[b.ID]
}
