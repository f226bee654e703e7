package edge

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
)

const (
	maxOpenRounds  = 4       // open addenda, create the secret, open it, decide
	maxOpenedBytes = 8 << 20 // of the stored addenda that one envelope needs
	maxSecrets     = 4096    // tenants whose secret is cached
)

// errSealed interrupts an evaluation that needs data which has not been opened yet.
var errSealed = errors.New("the data is still sealed")

// opener opens the sealed data that the events of one envelope need. An evaluation only notes what
// is missing, because a KEK can be slow, and neither a worker nor a view may wait for it.
type opener struct {
	edge   *Edge
	tenant nhi.ID

	addenda map[nhi.Digest][]byte // nil values are in missing
	missing []*keyring.SealedAddendum
	bytes   int64 // of addenda; counted in Edge.bytes

	secret   *keyring.SealedAddendum // must be opened
	noSecret bool                    // one must be created
}

func (o *opener) pending() bool { return len(o.missing) > 0 || o.secret != nil || o.noSecret }

func (o *opener) close() { o.edge.bytes.Add(-o.bytes) }

// open makes available what the last evaluation was missing.
func (o *opener) open(ctx context.Context, ledgerID nhi.Digest) error {
	missing, secret, noSecret := o.missing, o.secret, o.noSecret
	o.missing, o.secret, o.noSecret = nil, nil, false
	for _, sealed := range missing {
		a, err := keyring.OpenAddendum(o.edge.cfg.KEK, ledgerID, o.tenant, *sealed)
		if err != nil {
			return err
		}
		o.addenda[sealed.Digest] = a.Data
	}
	if secret != nil {
		a, err := keyring.OpenAddendum(o.edge.cfg.KEK, ledgerID, o.tenant, *secret)
		if err != nil {
			return fmt.Errorf("the tenant's secret: %w", err)
		}
		o.edge.secrets.add(secret.Digest, a.Data)
	}
	if noSecret {
		return o.edge.createSecret(ctx, ledgerID, o.tenant)
	}
	return nil
}

// createSecret proposes a random secret for a tenant. Another proposal can win.
func (e *Edge) createSecret(ctx context.Context, ledgerID nhi.Digest, tenant nhi.ID) error {
	secret := nhi.Addendum{Data: make([]byte, sha256.Size)}
	if _, err := io.ReadFull(e.cfg.Random, secret.Data); err != nil {
		return fmt.Errorf("create the tenant's secret: %w", err)
	}
	sealed, err := keyring.SealAddendum(e.cfg.KEK, e.cfg.Random, ledgerID, tenant, secret)
	if err != nil {
		return fmt.Errorf("create the tenant's secret: %w", err)
	}
	data, err := (&ledger.Command{Type: ledger.CommandSecret, Time: e.cfg.Now(), Tenant: tenant, Secret: sealed}).Encode()
	if err != nil {
		return err
	}
	if _, err = e.cfg.Proposer.Propose(data)(ctx); err != nil && !errors.Is(err, ErrPushback) {
		return fmt.Errorf("submit: %w", unconfirmed(err))
	}
	return err
}

// plaintext implements ledger.Plaintext for one evaluation of one event.
type plaintext struct {
	opener  *opener
	view    ledger.View
	event   *nhi.Event
	addenda []nhi.Addendum // in the order of the event's digests
}

func (p *plaintext) Addendum(digest nhi.Digest) ([]byte, error) {
	n := slices.Index(p.event.Addenda, digest)
	if n < 0 {
		return nil, fmt.Errorf("the event has no addendum with the digest %x", digest[:])
	}
	return p.addenda[n].Data, nil
}

func (p *plaintext) StoredAddendum(index uint64, digest nhi.Digest) ([]byte, error) {
	o := p.opener
	if ledger.AddendaErased(p.view, index) {
		return nil, fmt.Errorf("leaf %d: %w", index, ledger.ErrErased)
	}
	if data, noted := o.addenda[digest]; data != nil {
		return data, nil
	} else if noted {
		return nil, errSealed
	}
	sealed, err := ledger.SealedAddendumOf(p.view, index, digest)
	if err != nil {
		return nil, err
	}
	// A small event can name a large addendum, so the node's memory limit must count it.
	size := int64(len(sealed.Ciphertext))
	o.bytes += size
	switch total := o.edge.bytes.Add(size); {
	case o.bytes > maxOpenedBytes:
		return nil, fmt.Errorf("the envelope's events refer to more than %d bytes of addenda; send them separately", maxOpenedBytes)
	case total > maxNodeBytes:
		return nil, ErrPushback
	}
	if o.addenda == nil {
		o.addenda = make(map[nhi.Digest][]byte)
	}
	o.addenda[digest], o.missing = nil, append(o.missing, sealed)
	return nil, errSealed
}

func (p *plaintext) KeyedDigest(data []byte) (nhi.Digest, error) {
	if p.view.Active() < level.ToolControl {
		return nhi.Digest{}, fmt.Errorf("keyed digests require feature level %d", level.ToolControl)
	}
	sealed, err := ledger.SealedSecret(p.view)
	if err != nil {
		return nhi.Digest{}, err
	}
	if sealed == nil {
		p.opener.noSecret = true
		return nhi.Digest{}, errSealed
	}
	key, ok := p.opener.edge.secrets.get(sealed.Digest)
	if !ok {
		p.opener.secret = sealed
		return nhi.Digest{}, errSealed
	}
	mac := hmac.New(sha256.New, key)
	mac.Write(data)
	return nhi.Digest(mac.Sum(nil)), nil
}

// secrets caches tenants' secrets by their digests. It is emptied when it is full.
type secrets struct {
	mu   sync.Mutex
	keys map[nhi.Digest][]byte
}

func (s *secrets) get(digest nhi.Digest) ([]byte, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key, ok := s.keys[digest]
	return key, ok
}

func (s *secrets) add(digest nhi.Digest, key []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.keys == nil || len(s.keys) >= maxSecrets {
		s.keys = make(map[nhi.Digest][]byte)
	}
	s.keys[digest] = key
}
