package mailbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/messaging/ratchet"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// decryptAll stores the advanced sessions, the deletion of used prekeys and the inbox entries in one
// transaction. It repeats the receipts of messages that the application has acknowledged, and adds their
// IDs to receipts.
func (m *Mailbox) decryptAll(ctx context.Context, fetched []*cretov1.EncryptedMessage, receipts map[uint64]bool) error {
	deliveries, failure := m.authenticate(ctx, fetched)
	var receipt kind.AckBody
	seen, broken := make(map[uint64]bool), make(map[uint64]bool)
	err := m.store.update(func(t *txn) error {
		for _, d := range deliveries {
			key := indexKey(d.index)
			if seen[d.index] || t.has(bucketInbox, key) {
				continue
			}
			seen[d.index] = true
			if rec, ok := get[record](t, bucketRecords, key); ok && rec.Event == d.digest && !rec.Outgoing {
				if receipts[d.index] {
					failure = fmt.Errorf("the node delivers message %d after its acknowledgment: %w", d.index, ErrReplayed)
				} else {
					addToReceipt(&receipt, d.index, rec.Unreadable)
				}
				receipts[d.index] = true
				continue
			}
			entry := inboxEntry{Event: d.digest, Time: d.time, Problem: d.problem}
			if d.signed {
				entry.From, entry.Link = d.event.Agent, d.event.Link
				err := m.decrypt(t, d, &entry)
				if keyErr, ok := errors.AsType[*KeyError](err); ok {
					entry.Fingerprint = keyErr.Fingerprint
				}
				entry.Problem, _ = errors.AsType[Reason](err)
				if entry.Problem == ErrAltered || entry.Problem == ErrNoSession || entry.Problem == ErrOutdatedStore {
					broken[d.body.Session] = true
				}
			}
			t.put(bucketInbox, key, entry)
		}
		return nil
	})
	if err != nil {
		return err
	}
	m.closeSessions(ctx, broken)
	if len(receipt.Read)+len(receipt.Unreadable) == 0 {
		return failure
	}
	return cmp.Or(m.submit(ctx, kind.Ack, receipt), failure)
}

// decrypt fills in the entry of a signed message. Its errors match a Reason, and then it writes nothing.
func (m *Mailbox) decrypt(t *txn, d *delivery, entry *inboxEntry) error {
	s, exists := get[session](t, bucketSessions, indexKey(d.body.Session))
	var encoded []byte
	var err error
	commitStart := func() {}
	switch {
	case !exists && d.senderKeys != nil:
		s, encoded, commitStart, err = m.acceptSession(t, d)
	case !exists || s.Peer != d.event.Agent:
		return ErrNoSession
	case d.body.Sequence <= s.Received || s.Ratchet == nil:
		return ErrReplayed
	default:
		encoded, err = s.Ratchet.Decrypt(d.ciphertext, kind.AssociatedData(d.event), d.body.Start != nil)
		// The signature rules out a change in transit, and the session has worked in both directions.
		if d.body.Start == nil && errors.Is(err, ratchet.ErrAuth) {
			return ErrOutdatedStore
		}
	}
	if _, named := errors.AsType[Reason](err); named {
		return err
	}
	if err != nil {
		return ErrAltered
	}
	plaintext, err := kind.Decode[kind.Plaintext](encoded)
	if errors.Is(err, kind.ReasonTooLarge) {
		return ErrOversized
	}
	if commitment, _ := plaintext.Commitment(); err != nil || commitment != d.body.Commitment {
		return ErrAltered
	}
	commitStart()
	s.Received = d.body.Sequence
	t.put(bucketSessions, indexKey(d.body.Session), s)
	entry.ContentType, entry.ReplyTo, entry.Content, entry.LastResort = plaintext.ContentType, plaintext.ReplyTo, plaintext.Content, s.Opened.LastResort()
	plaintext.Content = nil
	t.put(bucketRecords, indexKey(d.index), record{
		Peer: s.Peer, Event: d.digest, Opening: plaintext, Commitment: d.body.Commitment, Time: d.time, Session: d.body.Session,
		Size: d.body.Size, LastResort: entry.LastResort, Stored: m.now().UnixNano(),
	})
	return nil
}

// acceptSession decrypts the first message that arrives in a session. commit pins the sender's keys and
// deletes the one-time prekey.
func (m *Mailbox) acceptSession(t *txn, d *delivery) (s session, plaintext []byte, commit func(), err error) {
	from, opened := d.event.Agent, *d.body.Start
	p, _ := get[peer](t, bucketPeers, from[:])
	if err := p.pinSender(d.senderKeys); err != nil {
		return s, nil, nil, err
	}
	own, _ := get[identity](t, bucketMeta, keyIdentity)
	signed, ok := own.signedPrekey(opened.Generation)
	if !ok || opened.LastResort() && signed.RequireOneTime {
		return s, nil, nil, ErrNoSession
	}
	secrets := ratchet.Secrets{Identity: signed.Identity, Signed: signed.Secret}
	var batch []oneTimePrekey
	if !opened.LastResort() {
		batch, _ = get[[]oneTimePrekey](t, bucketPrekeys, opened.Batch[:])
		if int(opened.Position) >= len(batch) || batch[opened.Position].Secret == nil {
			return s, nil, nil, ErrNoSession
		}
		secrets.OneTime = batch[opened.Position].Secret
	}
	s = session{Peer: from, Opened: opened, Responder: true}
	if s.Ratchet, plaintext, err = ratchet.Accept(secrets, d.senderKeys.Identity, d.ciphertext, kind.AssociatedData(d.event)); err != nil {
		return s, nil, nil, err
	}
	// Replies use the newest session between the current keys of both parties.
	if p.Identity == d.senderKeys.Identity && signed.Identity == own.Secret {
		s.SendUntil = min(opened.Expires, m.now().UnixNano()+int64(kind.SessionLifetime)) - int64(sessionMargin)
		p.Session = max(p.Session, d.body.Session)
	}
	return s, plaintext, func() {
		t.put(bucketPeers, from[:], p)
		if batch != nil {
			batch[opened.Position].Secret = nil
			t.put(bucketPrekeys, opened.Batch[:], batch)
		}
	}, nil
}
