package registry

import (
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
)

// Provenance names the people who can act with an agent, a delegation or a token, although its
// delegation chain may not include them. The ledger records it from level.Causes.
type Provenance struct {
	Maker nhi.ID `cbor:"1,keyasint,omitzero"` // the person who created it; zero for the authority or a node
	Made  uint64 `cbor:"2,keyasint,omitzero"` // index of that event

	// The remaining fields are for the tokens of workloads, and of their sandboxes.

	Binding      bool     `cbor:"3,keyasint,omitzero"`  // Maker created the workload's binding
	Job          uint64   `cbor:"4,keyasint,omitzero"`  // index of the event that describes the CI job
	Starters     []nhi.ID `cbor:"5,keyasint,omitempty"` // the people who match the job's user
	NeedsStarter bool     `cbor:"6,keyasint,omitzero"`  // without Starters, no second person can be asked
	Workload     bool     `cbor:"7,keyasint,omitzero"`  // a workload obtained the token; from level 8
}

// The last byte of a provenance's key in TableRegistration.
const (
	ofAgent = 'a'
	ofLink  = 'l'
	ofToken = 't'
)

func provenanceKey(id []byte, what byte) []byte { return append(id[:len(id):len(id)], what) }

func provenanceOf(v View, id []byte, what byte) (p Provenance) {
	if b, ok := v.Get(TableRegistration, provenanceKey(id, what)); ok {
		decodeRow(TableRegistration, b, &p)
	}
	return p
}

// AgentProvenance returns who registered an agent or a service.
func AgentProvenance(v View, id nhi.ID) Provenance { return provenanceOf(v, id[:], ofAgent) }

// LinkProvenance returns who assigned a root link, or the first link that it renews.
func LinkProvenance(v View, id nhi.LinkID) Provenance { return provenanceOf(v, id[:], ofLink) }

// TokenProvenance returns who created a token, and who started the job that holds it.
func TokenProvenance(v View, id nhi.Digest) Provenance { return provenanceOf(v, id[:], ofToken) }

// SetTokenProvenance returns the row of a token's provenance, or nothing if that is empty.
func SetTokenProvenance(id nhi.Digest, p Provenance) []Write { return p.writes(id[:], ofToken) }

func (p Provenance) writes(id []byte, what byte) []Write {
	if p.Maker.IsZero() && p.Job == 0 && !p.Workload {
		return nil
	}
	return []Write{set(TableRegistration, provenanceKey(id, what), p)}
}

// madeBy returns the provenance of what the current event creates.
func (e *Env) madeBy(by By) Provenance {
	if e.Level < level.Causes || by.Identity == nil || by.Identity.Type != Human {
		return Provenance{}
	}
	return Provenance{Maker: by.Identity.ID, Made: e.Index}
}

// assignedBy returns the provenance of a link that the current event assigns. A renewal keeps that of
// the earlier link, whether or not the event names it, because it grants nothing new.
func (e *Env) assignedBy(by By, l *Link, continues nhi.LinkID) Provenance {
	if e.Level < level.Causes {
		return Provenance{}
	}
	if newest := NewestLinksTo(e.View, l.Subject, 1); continues.IsZero() && len(newest) > 0 && e.mayContinue(newest[0], l) == nil {
		continues = newest[0]
	}
	if !continues.IsZero() {
		return LinkProvenance(e.View, continues)
	}
	return e.madeBy(by)
}
