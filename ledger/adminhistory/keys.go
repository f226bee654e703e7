package adminhistory

import (
	"slices"

	"github.com/fxamacker/cbor/v2"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// admin is the state of a cluster admin after some steps of a proof.
type admin struct {
	key    *nhi.PublicKey // the current one; nil if it is revoked
	status registry.Status
}

type admins map[nhi.ID]*admin

// isSignedByCurrentKeys starts from the admins at the end of seen, and follows the steps of p that
// seen lacks. It reports whether enough of them have signed each new statement.
func isSignedByCurrentKeys(p, seen *verify.RestoreProof) bool {
	var g genesis
	if cbor.Unmarshal(p.Genesis, &g) != nil {
		return false
	}
	all := admins{}
	for _, a := range g.Admins {
		all[a.ID] = &admin{key: parseKey(a.Suite, a.Public), status: registry.Active}
	}
	// A restore can undo earlier steps, but the proof of its cluster then lacks them.
	for _, step := range seen.Steps {
		all.follow(step, true)
	}
	for _, step := range p.Steps {
		switch {
		case slices.ContainsFunc(seen.Steps, func(s verify.RestoreStep) bool { return isSameStep(s, step) }):
		case !isStatement(step):
			all.follow(step, false)
		case all.countSigners(step) < max(g.Threshold, 1):
			return false
		}
	}
	return true
}

// parseKey returns nil for a malformed key, which signs nothing.
func parseKey(suite nhi.Suite, public []byte) *nhi.PublicKey {
	key, err := nhi.ParsePublicKey(suite, public)
	if err != nil {
		return nil
	}
	return key
}

// keyOf returns nil unless an admin can sign.
func (all admins) keyOf(id nhi.ID) *nhi.PublicKey {
	if a := all[id]; a != nil && a.status == registry.Active {
		return a.key
	}
	return nil
}

// follow applies an event that a current admin has signed. An event that the client has seen retires
// keys even without that, because a rotated key can still sign during its overlap.
func (all admins) follow(step verify.RestoreStep, isSeen bool) {
	e, err := nhi.DecodeEvent(step.Payload)
	if err != nil || !e.Tenant.IsZero() {
		return
	}
	isSigned := isSignedBy(step, all.keyOf(e.Agent))
	if !isSigned && !isSeen {
		return
	}
	switch e.Kind {
	case registry.KindRegister:
		var b registry.RegisterBody
		if canon.Unmarshal(e.Body, &b) == nil && isSigned && b.Type == registry.Admin && all[b.ID] == nil {
			all[b.ID] = &admin{key: parseKey(b.Suite, b.Public), status: registry.Active}
		}
	case registry.KindRotate:
		var b registry.RotateBody
		if canon.Unmarshal(e.Body, &b) == nil && all[b.ID] != nil {
			if all[b.ID].key = nil; isSigned {
				all[b.ID].key = parseKey(b.Suite, b.Public)
			}
		}
	case registry.KindSuspend, registry.KindResume, registry.KindRevoke:
		var b registry.StatusBody
		if canon.Unmarshal(e.Body, &b) == nil && all[b.ID] != nil && (isSigned || e.Kind != registry.KindResume) {
			all[b.ID].setStatus(e.Kind, b.Key)
		}
	}
}

// setStatus applies an event. key is zero, or the ID of a revoked key or of one of its components.
func (a *admin) setStatus(kind string, key nhi.Digest) {
	switch {
	case a.status == registry.Revoked:
	case kind == registry.KindSuspend:
		a.status = registry.Suspended
	case kind == registry.KindResume:
		a.status = registry.Active
	case key == nhi.Digest{}:
		a.status = registry.Revoked
	case a.key != nil && hasID(a.key, key):
		a.key = nil
	}
}

func hasID(key *nhi.PublicKey, id nhi.Digest) bool {
	for _, component := range key.ComponentIDs() {
		if component == id {
			return true
		}
	}
	return key.ID() == nhi.KeyID(id)
}

func isSignedBy(step verify.RestoreStep, key *nhi.PublicKey) bool {
	if key == nil {
		return false
	}
	if step.Batch != nil {
		_, err := step.Batch.Verify(key, step.Payload, step.Signature)
		return err == nil
	}
	_, err := (&nhi.Envelope{KeyID: key.ID(), Payloads: [][]byte{step.Payload}, Signature: step.Signature}).Verify(key)
	return err == nil
}

func (all admins) countSigners(step verify.RestoreStep) uint64 {
	var s signedStatement
	if cbor.Unmarshal(step.Payload, &s) != nil {
		return 0
	}
	signers := map[nhi.ID]bool{}
	for _, signature := range s.Signatures {
		if key := all.keyOf(signature.Admin); key != nil && key.Verify(nhi.CtxContinue, s.Statement, signature.Signature) == nil {
			signers[signature.Admin] = true
		}
	}
	return uint64(len(signers))
}
