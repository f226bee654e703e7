package invariants

import (
	"crypto/sha256"
	"fmt"
	"math"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// audit verifies envelope signatures with the keys of the registry, whole, as nobody on the path of an event has trusted
// another to.
type audit struct {
	snap   *ledger.Snapshot // that is being read
	tenant ledger.Tenant
	ledger nhi.Digest
	keys   map[nhi.KeyID]signer
	seen   map[nhi.Digest]bool // signatures of batches that hold
	held   map[held]bool       // signatures of lone events that held in an earlier check, if those are kept
}

type signer struct {
	owner nhi.ID
	node  bool // its key is of the system log
	key   *nhi.PublicKey

	service bool // a service of the tenant
}

func newAudit(t ledger.Tenant, id nhi.Digest, before map[held]bool) *audit {
	return &audit{tenant: t, ledger: id, keys: make(map[nhi.KeyID]signer), seen: make(map[nhi.Digest]bool), held: before}
}

func (a *audit) leaf(e *ledger.StoredEvent) error {
	ev, err := nhi.DecodeEvent(e.Payload)
	if err != nil {
		return err
	}
	l := e.Leaf
	switch {
	case ev.Tenant != a.tenant.ID:
		return fmt.Errorf("payload is of tenant %s", ev.Tenant)
	case ev.LedgerID != a.ledger:
		return fmt.Errorf("payload is of ledger %x", ev.LedgerID)
	case ev.Agent != l.Agent || ev.ID != l.ID || ev.Kind != l.Kind || ev.Link != l.Link || ev.Account != l.Account:
		return fmt.Errorf("payload and leaf name different events")
	}
	digest := nhi.PayloadDigest(e.Payload)
	if digest != l.Payload {
		return fmt.Errorf("payload has digest %x, leaf says %x", digest, l.Payload)
	}
	s := e.Signature
	if sha256.Sum256(s.Signature) != l.Signature {
		return fmt.Errorf("signature record is another one than the leaf names")
	}
	key, err := a.key(s.Key)
	if err != nil {
		return err
	}
	call := l.Kind == kind.CallReserve || l.Kind == kind.CallSettle
	forToken := ev.Gateway != nil && l.Assurance == verify.AssuranceGateway
	if key.owner != l.Agent && !(forToken && (key.node && !(call && accepted(l)) || key.service && call)) {
		return fmt.Errorf("key of %s signed for %s", key.owner, l.Agent)
	}
	if !s.Batch {
		h := held{digest, l.Signature, s.Key}
		if a.held[h] {
			return nil
		}
		env := nhi.Envelope{Payloads: [][]byte{e.Payload}, KeyID: s.Key, Signature: s.Signature}
		_, err := env.Verify(key.key)
		if err == nil && a.held != nil {
			a.held[h] = true
		}
		return err
	}
	p, err := a.snap.BatchProof(a.tenant, s, e.Position)
	if err != nil {
		return err
	}
	if err := nhi.VerifyBatchPath(p, digest); err != nil {
		return err
	}
	if a.seen[l.Signature] {
		return nil
	}
	if err := p.VerifySignature(key.key, s.Signature); err != nil {
		return err
	}
	a.seen[l.Signature] = true
	return nil
}

// key returns a key as it was ever registered in the tenant, or, for nodes, in the system log.
func (a *audit) key(id nhi.KeyID) (signer, error) {
	if s, ok := a.keys[id]; ok {
		return s, nil
	}
	v, err := a.snap.View(a.tenant)
	if err != nil {
		return signer{}, err
	}
	var s signer
	err = ledger.Guard(func() error {
		k, err := registry.ResolveKey(ledger.RegistryView(v), id, math.MaxUint64)
		if err != nil {
			if k, err = registry.ResolveKey(ledger.RegistryView(v.System()), id, math.MaxUint64); err != nil {
				return err
			}
			s.node = true
		}
		s.owner = k.Owner
		if who, err := registry.ResolveIdentity(ledger.RegistryView(v), k.Owner, math.MaxUint64); err == nil {
			s.service = !s.node && who.Type == registry.Service
		}
		s.key, err = nhi.ParsePublicKey(k.Suite, k.Public)
		return err
	})
	if err != nil {
		return signer{}, fmt.Errorf("key %s: %w", id, err)
	}
	a.keys[id] = s
	return s, nil
}

// tree computes RFC 6962 roots from leaves: the roots of full subtrees, largest first, merged as they fill. It is written
// again here so that a fault of the ledger's own arithmetic does not hide itself.
type tree struct {
	size  uint64
	parts []nhi.Digest
}

func (t *tree) add(leaf []byte) { t.addHash(sha256.Sum256(append([]byte{0}, leaf...))) }

func (t *tree) addHash(h nhi.Digest) {
	for n := t.size; n&1 == 1; n >>= 1 {
		h = pair(t.parts[len(t.parts)-1], h)
		t.parts = t.parts[:len(t.parts)-1]
	}
	t.parts = append(t.parts, h)
	t.size++
}

func (t *tree) root() nhi.Digest {
	if t.size == 0 {
		return sha256.Sum256(nil)
	}
	h := t.parts[len(t.parts)-1]
	for i := len(t.parts) - 2; i >= 0; i-- {
		h = pair(t.parts[i], h)
	}
	return h
}

func pair(l, r nhi.Digest) nhi.Digest {
	return sha256.Sum256(append(append([]byte{1}, l[:]...), r[:]...))
}

// accepted says whether a leaf took effect.
func accepted(l *verify.Leaf) bool {
	return l.Outcome.Code == verify.OutcomeAccepted || l.Outcome.Code == verify.OutcomeAcceptedFlagged
}
