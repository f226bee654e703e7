package mailbox

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/messaging/ratchet"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// sessionMargin is how long before its end a session stops being used for sending.
const sessionMargin = 10 * time.Minute

// sendingSession returns the session in which the next message to a peer can be sent.
func (m *Mailbox) sendingSession(t *txn, to nhi.ID) (uint64, session, bool) {
	p, _ := get[peer](t, bucketPeers, to[:])
	s, ok := get[session](t, bucketSessions, indexKey(p.Session))
	return p.Session, s, ok && s.Peer == to && s.Ratchet != nil && max(s.Sent, s.Received) < kind.MaxSequence && m.now().UnixNano() < s.SendUntil
}

// endSession stops sending in a session. Its pending messages still decrypt.
func endSession(t *txn, index uint64) {
	if s, ok := get[session](t, bucketSessions, indexKey(index)); ok && s.SendUntil != 0 {
		s.SendUntil = 0
		t.put(bucketSessions, indexKey(index), s)
	}
}

// closeSessions tells peers to stop using sessions that are out of step. Errors are ignored: the next
// message that fails in such a session tries again.
func (m *Mailbox) closeSessions(ctx context.Context, sessions map[uint64]bool) {
	for index := range sessions {
		_ = m.submit(ctx, kind.Close, kind.CloseBody{Session: index})
	}
}

// ensureSession opens a session with a peer unless there is one.
func (m *Mailbox) ensureSession(ctx context.Context, to nhi.ID) (err error) {
	for range maxAttempts {
		var p peer
		var usable bool
		if err := m.store.view(func(t *txn) {
			p, _ = get[peer](t, bucketPeers, to[:])
			_, _, usable = m.sendingSession(t, to)
		}); err != nil || usable {
			return err
		}
		resumed := p.Opening != nil
		var keys *peerKeys
		if !resumed {
			if keys, p.Opening, err = m.prepareOpen(ctx, to); err != nil {
				return err
			}
		}
		if err = m.completeOpen(ctx, to, keys, p.Opening); err == nil || !isFinal(err) {
			return err
		}
		if err := m.store.update(func(t *txn) error {
			p, _ := get[peer](t, bucketPeers, to[:])
			p.Opening = nil
			t.put(bucketPeers, to[:], p)
			return nil
		}); err != nil {
			return err
		}
		if !resumed && !errors.Is(err, kind.ReasonKeysReplaced) {
			return err
		}
	}
	return err
}

// isFinal reports whether repeating a stored Open event cannot help. Other errors affect all recipients.
func isFinal(err error) bool {
	if refusal, ok := errors.AsType[*creto.RefusedError](err); ok {
		return refusal.Result.State != creto.StateStale
	}
	return !isOutage(err) && !errors.Is(err, ErrStore) && (Code(err) != "" || status.Code(err) != codes.Unknown || errors.Is(err, ratchet.ErrKey))
}

// isOutage reports whether any other call to the cluster would fail too.
func isOutage(err error) bool {
	code := status.Code(err)
	return creto.Unavailable(err) || code == codes.Canceled || code == codes.Unauthenticated ||
		errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// prepareOpen verifies and pins a peer's keys, and stores a signed Open event.
func (m *Mailbox) prepareOpen(ctx context.Context, to nhi.ID) (*peerKeys, *nhi.Envelope, error) {
	entry, err := m.api.GetMailboxKeys(ctx, &cretov1.GetMailboxKeysRequest{Tenant: m.tenant[:], Agent: to[:]})
	if err != nil {
		return nil, nil, err
	}
	if entry.GetKeys().GetGeneration() == 0 {
		return nil, nil, kind.ReasonNoMailbox
	}
	keys, err := m.provePeerKeys(ctx, to, entry.GetKeys().GetIndex())
	if err != nil {
		return nil, nil, err
	}
	var p peer
	err = m.store.update(func(t *txn) error {
		p, _ = get[peer](t, bucketPeers, to[:])
		if err := p.pin(keys); err != nil {
			return err
		}
		own, _ := get[identity](t, bucketMeta, keyIdentity)
		signed, err := m.sign(kind.Open, kind.OpenBody{To: to, Keys: keys.index, RequireOneTime: own.RequireOneTime})
		if err != nil {
			return err
		}
		p.Opening = signed.Envelope
		t.put(bucketPeers, to[:], p)
		return nil
	})
	return keys, p.Opening, err
}

// completeOpen submits an Open event and stores its session. keys is nil if an earlier call stored the event.
func (m *Mailbox) completeOpen(ctx context.Context, to nhi.ID, keys *peerKeys, envelope *nhi.Envelope) error {
	ev, err := nhi.DecodeEvent(envelope.Payloads[0])
	if err != nil {
		return err
	}
	body, err := kind.Decode[kind.OpenBody](ev.Body)
	if err != nil {
		return err
	}
	results, err := m.agent.Send(ctx, &creto.Signed{Envelope: envelope, Kind: kind.Open})
	if err != nil {
		return err
	}
	if err := refusalOf(kind.Open, results[0]); err != nil {
		return err
	}
	var opened kind.Opened
	if err := canon.Unmarshal(results[0].Detail, &opened); err != nil {
		return fmt.Errorf("%w: outcome of %s: %w", ErrUnproved, kind.Open, err)
	}
	if keys == nil {
		if keys, err = m.provePeerKeys(ctx, to, body.Keys); err != nil {
			return err
		}
	}
	bundle, err := m.proveBundle(ctx, keys, opened, body.RequireOneTime)
	if err != nil {
		return err
	}
	own, err := m.ownKeys(ctx, opened.SenderKeys)
	if err != nil {
		return err
	}
	return m.store.update(func(t *txn) error {
		if t.has(bucketSessions, indexKey(results[0].Index)) {
			return fmt.Errorf("%w: event %d is already another session", ErrUnproved, results[0].Index)
		}
		p, _ := get[peer](t, bucketPeers, to[:])
		if err := p.pin(keys); err != nil {
			return err
		}
		state, err := ratchet.Initiate(own.Identity, bundle)
		if err != nil {
			return fmt.Errorf("keys of agent %s: %w", to, err)
		}
		p.Session, p.Opening = results[0].Index, nil
		t.put(bucketPeers, to[:], p)
		// The event's own time is local, and precedes the session's start.
		until := ev.ClientTime + int64(kind.SessionLifetime-sessionMargin)
		t.put(bucketSessions, indexKey(p.Session), session{Peer: to, Ratchet: state, Opened: opened, SendUntil: until})
		return nil
	})
}

// ownKeys returns the keys that the recipient of a new session expects. They can have changed since the
// last refresh.
func (m *Mailbox) ownKeys(ctx context.Context, index uint64) (keys signedPrekey, err error) {
	for refreshed := false; ; refreshed = true {
		var known bool
		if err := m.store.view(func(t *txn) {
			own, _ := get[identity](t, bucketMeta, keyIdentity)
			keys, known = own.publishedAt(index)
		}); err != nil || known {
			return keys, err
		}
		if refreshed {
			return keys, kind.ReasonKeysReplaced
		}
		m.setRefreshed(time.Time{}, nil, false)
		if err := m.refreshIfDue(ctx); err != nil {
			return keys, err
		}
	}
}

// proveBundle adds the claimed one-time prekey to a peer's keys.
func (m *Mailbox) proveBundle(ctx context.Context, keys *peerKeys, opened kind.Opened, requireOneTime bool) (ratchet.Bundle, error) {
	bundle := ratchet.Bundle{Identity: keys.Identity, Signed: ratchet.Prekey(keys.Signed)}
	if opened.Generation != keys.Generation {
		return bundle, fmt.Errorf("%w: the session has generation %d of the keys, not %d", ErrUnproved, opened.Generation, keys.Generation)
	}
	if opened.LastResort() {
		if requireOneTime || keys.RequireOneTime {
			return bundle, kind.ReasonNoPrekey
		}
		return bundle, nil
	}
	batch, _, err := proveBody[kind.PrekeysBody](ctx, m, keys.agent, opened.Prekeys, kind.Prekeys)
	if err != nil {
		return bundle, err
	}
	if batch.Identity != keys.Identity || int(opened.Position) >= len(batch.Keys) {
		return bundle, fmt.Errorf("%w: event %d does not have the claimed prekey", ErrUnproved, opened.Prekeys)
	}
	bundle.OneTime = new(ratchet.Prekey(batch.Keys[opened.Position]))
	return bundle, nil
}
