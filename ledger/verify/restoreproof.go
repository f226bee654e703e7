package verify

import (
	"errors"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// MaxRestoreProof bounds an encoded RestoreProof.
const MaxRestoreProof = 2 << 20

const (
	kindRegister = "identity.register"
	kindRotate   = "identity.rotate"
	adminType    = 6
)

// RestoreProof shows that a ledger's admins have signed its restores and recoveries. It needs only
// the ledger's ID, which is the hash of the genesis. That names the first admins, and an admin has
// signed each later admin key.
type RestoreProof struct {
	Genesis   []byte        `cbor:"1,keyasint"`
	Steps     []RestoreStep `cbor:"2,keyasint"`           // in log order
	Handovers [][]byte      `cbor:"3,keyasint,omitempty"` // encoded LogHandovers, oldest first
}

// RestoreStep is a signed continuation, or an event that gives an admin a key.
type RestoreStep struct {
	Payload   []byte          `cbor:"1,keyasint"`
	Signature []byte          `cbor:"2,keyasint,omitempty"` // of an event; a continuation contains its own
	Batch     *nhi.BatchProof `cbor:"3,keyasint,omitempty"`
}

// The bodies that give an identity a key.
type (
	keyRegister struct {
		ID         nhi.ID    `cbor:"1,keyasint"`
		Type       uint64    `cbor:"2,keyasint"`
		Suite      nhi.Suite `cbor:"3,keyasint"`
		Public     []byte    `cbor:"4,keyasint"`
		Possession []byte    `cbor:"5,keyasint"`
	}
	keyRotate struct {
		ID           nhi.ID    `cbor:"1,keyasint"`
		Suite        nhi.Suite `cbor:"2,keyasint"`
		Public       []byte    `cbor:"3,keyasint"`
		Possession   []byte    `cbor:"4,keyasint"`
		OverlapUntil int64     `cbor:"5,keyasint"`
	}
)

// VerifyRestore checks an encoded RestoreProof of a ledger, and returns its last restore or recovery.
// Keys that admins had earlier count too, because a backup can be older than their replacement.
func VerifyRestore(proof []byte, ledger nhi.Digest) (*Restore, error) {
	var p RestoreProof
	var g keyGenesis
	genesis, admins := NewKeyHistory(ledger), adminKeys{}
	err := canon.UnmarshalMax(proof, &p, MaxRestoreProof)
	if err == nil {
		err = errors.Join(genesis.genesis(new(Leaf), p.Genesis), canon.UnmarshalMax(p.Genesis, &g, maxKeyLeafSize))
	}
	for _, a := range g.Admins {
		err = errors.Join(err, admins.add(a.ID, a.Suite, a.Public))
	}
	if err != nil {
		return nil, fmt.Errorf("read restore proof: %w", err)
	}
	r := new(Restore)
	for i, step := range p.Steps {
		var c *keyContinuation
		if step.Signature != nil {
			err = admins.follow(step, ledger)
		} else if c, err = admins.statement(step.Payload, ledger, g.Threshold); err == nil {
			err = r.add(c, genesis)
		}
		if err != nil {
			return nil, fmt.Errorf("step %d of the restore proof: %w", i, err)
		}
	}
	if r.Signed.IsZero() {
		return nil, errors.New("the restore proof has no restore")
	}
	if r.cluster != nil {
		r.cluster.FollowHandovers(p.Handovers)
	}
	return r, nil
}

// adminKeys has every key of each admin. A node's key is never among them.
type adminKeys map[nhi.ID][]*nhi.PublicKey

func (a adminKeys) add(id nhi.ID, suite nhi.Suite, public []byte) error {
	key, err := nhi.ParsePublicKey(suite, public)
	if err == nil {
		a[id] = append(a[id], key)
	}
	return err
}

// follow adds the admin key of an event that an admin has signed. It skips other events.
func (a adminKeys) follow(s RestoreStep, ledger nhi.Digest) error {
	e, err := nhi.DecodeEvent(s.Payload)
	if err != nil {
		return err
	}
	if e.LedgerID != ledger || !e.Tenant.IsZero() || !slices.ContainsFunc(a[e.Agent], s.signedBy) {
		return nil
	}
	var register keyRegister
	var rotate keyRotate
	switch {
	case e.Kind == kindRegister && canon.Unmarshal(e.Body, &register) == nil && register.Type == adminType:
		return a.add(register.ID, register.Suite, register.Public)
	case e.Kind == kindRotate && canon.Unmarshal(e.Body, &rotate) == nil && a[rotate.ID] != nil:
		return a.add(rotate.ID, rotate.Suite, rotate.Public)
	}
	return nil
}

func (s RestoreStep) signedBy(key *nhi.PublicKey) bool {
	if s.Batch != nil {
		_, err := s.Batch.Verify(key, s.Payload, s.Signature)
		return err == nil
	}
	_, err := (&nhi.Envelope{KeyID: key.ID(), Payloads: [][]byte{s.Payload}, Signature: s.Signature}).Verify(key)
	return err == nil
}

// statement returns the statement of a continuation that enough admins have signed.
func (a adminKeys) statement(payload []byte, ledger nhi.Digest, threshold uint64) (*keyContinuation, error) {
	s, c := new(keySigned), new(keyContinuation)
	if err := canon.UnmarshalMax(payload, s, maxContinuation); err != nil {
		return nil, err
	}
	if err := canon.UnmarshalMax(s.Statement, c, maxContinuation); err != nil {
		return nil, err
	}
	if c.LedgerID != ledger || c.How != goesOnRestored && c.How != goesOnRecovered {
		return nil, errors.New("its statement is no restore or recovery of this ledger")
	}
	signers := map[nhi.ID]bool{}
	for _, sig := range s.Signatures {
		for _, key := range a[sig.Admin] {
			if key.Verify(nhi.CtxContinue, s.Statement, sig.Signature) == nil {
				signers[sig.Admin] = true
			}
		}
	}
	if uint64(len(signers)) < max(threshold, 1) {
		return nil, fmt.Errorf("%d of the required %d admins have signed it", len(signers), threshold)
	}
	return c, nil
}
