package mailbox

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"time"

	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/messaging/ratchet"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	refreshInterval      = time.Hour
	signedPrekeyLifetime = 7 * 24 * time.Hour
	wantedPrekeys        = 96
	refillAt             = 32
	maxRefreshRounds     = 8
)

// InitOptions change a mailbox's keys. The zero value changes nothing that exists.
type InitOptions struct {
	// Reset publishes a new messaging key, even over keys that this store did not publish. It ends all
	// sessions. Pending messages whose keys were in another store become unreadable.
	Reset bool
	// RequireOneTime, if not nil, sets whether the agent refuses sessions without a one-time prekey,
	// as sender and as recipient. The store remembers it.
	RequireOneTime *bool
}

// Info describes a mailbox.
type Info struct {
	Fingerprint    string // of the messaging key
	Generation     uint64
	Prekeys        int // unclaimed one-time prekeys
	RequireOneTime bool
	Pending        uint64 // messages on the ledger, including withheld ones
	PendingBytes   uint64
}

// Init publishes the agent's keys, so that others can send to it. It also replaces old prekeys and
// deletes keys that are no longer needed. It is safe to repeat, and Send and Receive call it as needed.
// It returns ErrForeignKeys if somebody else has published keys for the agent.
func (m *Mailbox) Init(ctx context.Context, o InitOptions) (*Info, error) {
	if err := m.store.acquire(ctx); err != nil {
		return nil, err
	}
	defer m.store.release()
	if err := m.refreshing.lock(ctx); err != nil {
		return nil, err
	}
	defer m.refreshing.unlock()
	return m.refresh(ctx, o)
}

// refreshIfDue requires the store. It ignores a refusal of new keys while the old ones still work.
func (m *Mailbox) refreshIfDue(ctx context.Context) error {
	due := func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return m.refreshed.IsZero() || m.now().Sub(m.refreshed).Abs() >= refreshInterval
	}
	if !due() {
		return nil
	}
	if err := m.refreshing.lock(ctx); err != nil {
		return err
	}
	defer m.refreshing.unlock()
	if !due() {
		return nil
	}
	_, err := m.refresh(ctx, InitOptions{})
	if _, refused := errors.AsType[*creto.RefusedError](err); refused && !due() {
		return nil
	}
	return err
}

func (m *Mailbox) setRefreshed(at time.Time, dir *cretov1.MailboxKeys, refused bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.refreshed, m.published, m.refused = at, entryDigest(dir), refused
}

// noticeDirectory makes a refresh due if the agent's entry has changed or is short of prekeys.
func (m *Mailbox) noticeDirectory(keys *cretov1.MailboxKeys) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if entryDigest(keys) != m.published || unclaimed(keys) <= refillAt && !m.refused {
		m.refreshed = time.Time{}
	}
}

// entryDigest changes with the keys and with each new batch of prekeys.
func entryDigest(keys *cretov1.MailboxKeys) [sha256.Size]byte {
	var newest []byte
	if batches := keys.GetPrekeys(); len(batches) > 0 {
		newest = batches[len(batches)-1].GetDigest()
	}
	return sha256.Sum256(slices.Concat(keys.GetDigest(), newest))
}

func unclaimed(keys *cretov1.MailboxKeys) (n int) {
	for _, b := range keys.GetPrekeys() {
		n += int(b.GetCount()) - int(b.GetClaimed())
	}
	return n
}

// refresh compares the directory with the store and publishes what is missing. New secrets are stored
// before they are published. It requires the store and m.refreshing.
func (m *Mailbox) refresh(ctx context.Context, o InitOptions) (*Info, error) {
	m.setRefreshed(time.Time{}, nil, false)
	for round := 1; ; round++ {
		state, err := m.api.FetchMessages(ctx, &cretov1.FetchMessagesRequest{Tenant: m.tenant[:], Agent: m.id[:]})
		if err != nil {
			return nil, err
		}
		dir, now, local := state.GetKeys(), state.GetRead().GetTimeNs(), m.now().UnixNano()
		var own identity
		var current bool // the directory has this store's messaging key
		var keys *kind.KeysBody
		var prekeys []kind.PrekeysBody
		err = m.store.update(func(t *txn) (err error) {
			own = loadIdentity(t, dir, o)
			if current, err = retireKeys(t, &own, dir, now); err != nil {
				return err
			}
			deleteDrained(t, &own, state.GetDrainedNs(), local)
			if keys, err = nextKeys(t, &own, dir, local); keys != nil || err != nil {
				return err
			}
			if round < maxRefreshRounds { // senders can claim prekeys as fast as they are published
				prekeys, err = nextPrekeys(t, own, dir)
			}
			return err
		})
		if o = (InitOptions{}); err != nil {
			return nil, err
		}
		if keys == nil && len(prekeys) == 0 {
			m.setRefreshed(m.now(), dir, false)
			return &Info{
				Fingerprint: fingerprint(own.Secret.Public()), Generation: dir.GetGeneration(), Prekeys: unclaimed(dir),
				RequireOneTime: own.RequireOneTime, Pending: state.GetPending(), PendingBytes: state.GetPendingBytes(),
			}, nil
		}
		if round == maxRefreshRounds {
			return nil, errors.New("the directory does not show the published keys")
		}
		if keys != nil {
			err = m.submit(ctx, kind.Keys, *keys)
		}
		for i := 0; i < len(prekeys) && err == nil; i++ {
			err = m.submit(ctx, kind.Prekeys, prekeys[i])
		}
		// The next round shows who replaced the keys.
		if err != nil && !errors.Is(err, kind.ReasonKeysReplaced) {
			if _, refused := creto.Outcome(err); refused && current {
				m.setRefreshed(m.now(), dir, true)
			}
			return nil, err
		}
	}
}

// loadIdentity returns the agent's keys after applying the options.
func loadIdentity(t *txn, dir *cretov1.MailboxKeys, o InitOptions) identity {
	own, exists := get[identity](t, bucketMeta, keyIdentity)
	if !exists || o.Reset {
		own.Secret = ratchet.NewSecret()
	}
	if o.Reset {
		copy(own.Replaces[:], dir.GetDigest())
		own.Signed = slices.DeleteFunc(own.Signed, func(s signedPrekey) bool { return s.Generation > dir.GetGeneration() })
		each(t, bucketPeers, func(key []byte, p peer) bool {
			p.Session, p.Opening = 0, nil
			t.put(bucketPeers, key, p)
			return true
		})
	}
	if o.RequireOneTime != nil {
		own.RequireOneTime = *o.RequireOneTime
	}
	if o != (InitOptions{}) {
		t.put(bucketMeta, keyIdentity, own)
	}
	return own
}

func (id identity) signedPrekey(generation uint64) (signedPrekey, bool) {
	i := slices.IndexFunc(id.Signed, func(s signedPrekey) bool { return s.Generation == generation })
	if i < 0 {
		return signedPrekey{}, false
	}
	return id.Signed[i], true
}

func (s signedPrekey) body() kind.KeysBody {
	return kind.KeysBody{
		Generation: s.Generation, Identity: s.Identity.Public(), Signed: kind.Prekey(s.Secret.Public()), RequireOneTime: s.RequireOneTime,
	}
}

// publishedAt returns the keys that the event at an index published.
func (id identity) publishedAt(index uint64) (signedPrekey, bool) {
	i := slices.IndexFunc(id.Signed, func(s signedPrekey) bool { return s.Index == index && index != 0 })
	if i < 0 {
		return signedPrekey{}, false
	}
	return id.Signed[i], true
}

// listed returns the keys in the directory, if this store published them.
func (id identity) listed(dir *cretov1.MailboxKeys) (signedPrekey, bool) {
	s, ok := id.signedPrekey(dir.GetGeneration())
	return s, ok && bytes.Equal(s.Digest[:], dir.GetDigest())
}

// retireKeys marks the keys that the directory no longer offers, and reports whether the directory has
// the current messaging key.
func retireKeys(t *txn, own *identity, dir *cretov1.MailboxKeys, now int64) (bool, error) {
	listed, ours := own.listed(dir)
	if !ours && dir.GetGeneration() > 0 && !bytes.Equal(own.Replaces[:], dir.GetDigest()) {
		return false, ErrForeignKeys
	}
	if !ours || listed.Identity != own.Secret {
		return false, nil
	}
	for i := range own.Signed {
		s := &own.Signed[i]
		changed := retire(&s.Retired, s.Generation < listed.Generation, now)
		if s.Generation == listed.Generation && s.Index != dir.GetIndex() {
			s.Index, changed = dir.GetIndex(), true
		}
		if changed {
			t.put(bucketMeta, keyIdentity, own)
		}
	}
	return true, retirePrekeys(t, dir, now)
}

// nextKeys returns the keys to publish, or nil if the directory's are current. now is the local time,
// so that a node cannot postpone the rotation.
func nextKeys(t *txn, own *identity, dir *cretov1.MailboxKeys, now int64) (*kind.KeysBody, error) {
	listed, ours := own.listed(dir)
	if ours && listed.Identity == own.Secret && listed.RequireOneTime == own.RequireOneTime && time.Duration(now-listed.Created).Abs() < signedPrekeyLifetime {
		return nil, nil
	}
	next, stored := own.signedPrekey(dir.GetGeneration() + 1) // an interrupted attempt can still land
	if !stored {
		next = signedPrekey{
			Generation: dir.GetGeneration() + 1, Identity: own.Secret, Secret: ratchet.NewPrekeySecret(), RequireOneTime: own.RequireOneTime, Created: now,
		}
		encoded, err := kind.Encode(next.body())
		if err != nil {
			return nil, err
		}
		next.Digest = sha256.Sum256(encoded)
		own.Signed = append(own.Signed, next)
		t.put(bucketMeta, keyIdentity, own)
	}
	return new(next.body()), nil
}

// retire records when a key was first seen out of use, and reports whether that changed the time. A
// key returns to use if its publication lands late or the cluster is restored.
func retire(since *int64, retired bool, now int64) bool {
	if retired == (*since != 0) {
		return false
	}
	if *since = 0; retired {
		*since = now
	}
	return true
}

// retirePrekeys marks the one-time prekeys that the directory no longer offers.
func retirePrekeys(t *txn, dir *cretov1.MailboxKeys, now int64) error {
	claimed := make(map[string]int)
	for _, b := range dir.GetPrekeys() {
		if _, ours := get[[]oneTimePrekey](t, bucketPrekeys, b.GetDigest()); !ours {
			return ErrForeignKeys
		}
		claimed[string(b.GetDigest())] = int(b.GetClaimed())
	}
	each(t, bucketPrekeys, func(digest []byte, batch []oneTimePrekey) bool {
		n, listed := claimed[string(digest)]
		changed := false
		for i := range batch {
			changed = retire(&batch[i].Retired, !listed || i < n, now) || changed
		}
		if changed {
			t.put(bucketPrekeys, digest, batch)
		}
		return true
	})
	return nil
}

// nextPrekeys stores and returns the one-time prekeys to publish.
func nextPrekeys(t *txn, own identity, dir *cretov1.MailboxKeys) (bodies []kind.PrekeysBody, err error) {
	have := max(unclaimed(dir), 0)
	if have > refillAt {
		return nil, nil
	}
	for ; have < wantedPrekeys; have += kind.MaxPrekeyBatch {
		body := kind.PrekeysBody{Identity: own.Secret.Public()}
		batch := make([]oneTimePrekey, min(kind.MaxPrekeyBatch, wantedPrekeys-have))
		for i := range batch {
			batch[i].Secret = new(ratchet.NewPrekeySecret())
			body.Keys = append(body.Keys, kind.Prekey(batch[i].Secret.Public()))
		}
		encoded, err := kind.Encode(body)
		if err != nil {
			return nil, err
		}
		digest := sha256.Sum256(encoded)
		t.put(bucketPrekeys, digest[:], batch)
		bodies = append(bodies, body)
	}
	return bodies, nil
}
