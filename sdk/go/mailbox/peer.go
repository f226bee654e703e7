package mailbox

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/nhi"
)

const fingerprintSize = 16

func fingerprint(identity [32]byte) string {
	sum := sha256.Sum256(append([]byte("creto/msg/fingerprint/v1\x00"), identity[:]...))
	return hex.EncodeToString(sum[:fingerprintSize])
}

// peerKeys is a proved directory entry.
type peerKeys struct {
	kind.KeysBody
	agent  nhi.ID
	index  uint64
	signer nhi.KeyID
}

func (m *Mailbox) provePeerKeys(ctx context.Context, agent nhi.ID, index uint64) (*peerKeys, error) {
	body, e, err := proveBody[kind.KeysBody](ctx, m, agent, index, kind.Keys)
	if err != nil {
		return nil, err
	}
	return &peerKeys{KeysBody: body, agent: agent, index: index, signer: e.Signer.ID()}, nil
}

// KeyError reports that a peer's keys conflict with the pinned ones. If the peer confirms the
// fingerprint, pass it to AcceptKeys.
type KeyError struct {
	Reason      Reason // ErrKeyChanged or ErrStaleKeys
	Peer        nhi.ID
	Fingerprint string // of the keys that were rejected
}

func (e *KeyError) Error() string {
	return fmt.Sprintf("%v: agent %s, fingerprint %s", e.Reason, e.Peer, e.Fingerprint)
}

// Unwrap returns the reason.
func (e *KeyError) Unwrap() error { return e.Reason }

// pin checks keys against the pinned ones and updates those. A new messaging key must be signed by
// the key that signed the old one, because a tenant's authority can replace an agent's signing key.
func (p *peer) pin(k *peerKeys) *KeyError {
	shown := fingerprint(k.Identity)
	switch {
	case p.Accepted == shown, p.Generation == 0 && p.Accepted == "":
	case k.Generation < p.Generation:
		return &KeyError{ErrStaleKeys, k.agent, shown}
	case k.Identity == p.Identity:
		p.Generation = k.Generation
		return nil
	case k.Generation == p.Generation || k.signer != p.Signer:
		return &KeyError{ErrKeyChanged, k.agent, shown}
	}
	*p = peer{Identity: k.Identity, Signer: k.signer, Generation: k.Generation, Opening: p.Opening}
	return nil
}

// pinSender is pin for the keys of a queued message, which can predate the pinned ones.
func (p *peer) pinSender(k *peerKeys) *KeyError {
	err := p.pin(k)
	if err != nil && err.Reason == ErrStaleKeys && (k.Identity == p.Identity || k.signer == p.Signer) {
		return nil
	}
	return err
}

// AcceptKeys lets the messaging key with a fingerprint replace a peer's pinned key. Get the fingerprint
// from the peer's Init, not from the cluster. The next Receive decrypts the messages that were rejected
// for that key, unless they have been acknowledged.
func (m *Mailbox) AcceptKeys(ctx context.Context, agent nhi.ID, fingerprint string) error {
	if raw, err := hex.DecodeString(fingerprint); err != nil || len(raw) != fingerprintSize {
		return fmt.Errorf("fingerprint %q must be %d hexadecimal digits", fingerprint, 2*fingerprintSize)
	}
	if err := m.store.acquire(ctx); err != nil {
		return err
	}
	defer m.store.release()
	return m.store.update(func(t *txn) error {
		p, _ := get[peer](t, bucketPeers, agent[:])
		p.Accepted = strings.ToLower(fingerprint)
		t.put(bucketPeers, agent[:], p)
		each(t, bucketInbox, func(key []byte, e inboxEntry) bool {
			if e.From == agent && e.Fingerprint == p.Accepted {
				t.delete(bucketInbox, key)
			}
			return true
		})
		return nil
	})
}
