package mailbox

import (
	"context"
	"errors"
	"fmt"
	"uuid"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

// encryptBatch stores the advanced sessions and the signed batch in one transaction. It returns the
// requests that must wait for the next batch. box is nil if that is all of them.
func (m *Mailbox) encryptBatch(requests []*request) (box *outbox, waiting []*request, err error) {
	var taken []*request
	box = new(outbox)
	err = m.store.update(func(t *txn) error {
		batch := m.agent.NewBatch()
		type entry struct {
			index   uint64
			session session
			open    bool // takes more messages
			changed bool
		}
		sessions := make(map[nhi.ID]*entry)
		keys := make(map[nhi.Digest]bool)
		size := 0
		for _, r := range requests {
			e := sessions[r.to]
			if e == nil {
				e = new(entry)
				e.index, e.session, e.open = m.sendingSession(t, r.to)
				sessions[r.to] = e
			}
			// Once a request waits, later ones to the same recipient wait too, to keep their order.
			if e.open = e.open && !keys[r.idempotency] && size+len(r.plaintext.Content) <= maxBatchBytes; !e.open {
				waiting = append(waiting, r)
				continue
			}
			rec, err := m.encrypt(batch, r, e.index, &e.session)
			if err != nil {
				return err
			}
			// The first message tests the session alone. If the store was restored from a copy, the
			// ledger could accept the second and refuse the first.
			e.changed, e.open = true, m.confirmed[e.index] && e.session.Sent < kind.MaxSequence
			keys[r.idempotency] = r.idempotency != nhi.Digest{}
			size += int(rec.Size)
			taken, box.Records = append(taken, r), append(box.Records, rec)
		}
		if len(taken) == 0 {
			return nil
		}
		signed, err := batch.Sign()
		if err != nil {
			return err
		}
		box.Envelope, box.Addenda = *signed.Envelope, signed.Addenda
		for i, payload := range box.Envelope.Payloads {
			box.Records[i].Event = nhi.PayloadDigest(payload)
		}
		for _, e := range sessions {
			if e.changed {
				t.put(bucketSessions, indexKey(e.index), e.session)
			}
		}
		t.put(bucketMeta, keyOutbox, box)
		return nil
	})
	if err != nil || len(taken) == 0 {
		return nil, requests, err
	}
	for i, r := range taken {
		m.inFlight[box.Records[i].Event] = r
	}
	return box, waiting, nil
}

// encrypt advances a session and adds the message's event to a batch.
func (m *Mailbox) encrypt(batch *creto.Batch, r *request, index uint64, s *session) (record, error) {
	plaintext, err := kind.Encode(r.plaintext)
	if err != nil {
		return record{}, err
	}
	s.Sent++
	body := kind.SendBody{To: r.to, Session: index, Sequence: s.Sent, Size: uint32(s.Ratchet.SealedSize(len(plaintext))), TTL: r.ttl}
	if body.Commitment, err = r.plaintext.Commitment(); err != nil {
		return record{}, err
	}
	if len(s.Ratchet.Handshake) > 0 {
		body.Start = &s.Opened
	}
	id := uuid.NewV7()
	ev := nhi.Event{LedgerID: m.agent.LedgerID(), Tenant: m.tenant, Agent: m.id, ID: id, Link: m.agent.Link(), Account: m.agent.Account()}
	if ev.Body, err = kind.Encode(body); err != nil {
		return record{}, err
	}
	ciphertext, err := s.Ratchet.Encrypt(plaintext, kind.AssociatedData(&ev))
	if err != nil {
		return record{}, err
	}
	rec := record{
		Peer: r.to, Outgoing: true, Opening: r.plaintext, Commitment: body.Commitment, Session: index, Size: body.Size,
		LastResort: s.Opened.LastResort(), Idempotency: r.idempotency,
	}
	rec.Opening.Content = nil
	return rec, batch.Add(kind.Send, ev.Body, creto.WithID(id), creto.WithAddendum(ciphertext))
}

// Flush submits the messages whose outcome is unknown after a crash or an ErrPending.
func (m *Mailbox) Flush(ctx context.Context) error {
	if err := m.sending.lock(ctx); err != nil {
		return err
	}
	defer m.sending.unlock()
	if err := m.store.acquire(ctx); err != nil {
		return err
	}
	defer m.store.release()
	return m.flush(ctx)
}

func (m *Mailbox) flush(ctx context.Context) error {
	var box outbox
	var stored bool
	if err := m.store.view(func(t *txn) { box, stored = get[outbox](t, bucketMeta, keyOutbox) }); err != nil {
		return err
	}
	if stored {
		if err := m.submitOutbox(ctx, &box); err != nil {
			return err
		}
	}
	m.setUnsent(nil)
	m.failInFlight(errors.New("another process has submitted it"))
	return nil
}

func (m *Mailbox) setUnsent(records []record) {
	keys := make(map[nhi.Digest]bool)
	for _, rec := range records {
		keys[rec.Idempotency] = rec.Idempotency != nhi.Digest{}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.unsent = keys
}

func (m *Mailbox) failInFlight(cause error) {
	for _, r := range m.inFlight {
		r.finish(nil, fmt.Errorf("%w: %w", ErrPending, cause))
	}
	clear(m.inFlight)
}

// isRejected reports whether the cluster will never take the submitted bytes.
func isRejected(err error) bool { return status.Code(err) == codes.InvalidArgument }

const maxConfirmed = 4096

// submitOutbox submits the stored batch, stores its outcome and finishes the calls that wait for it.
func (m *Mailbox) submitOutbox(ctx context.Context, box *outbox) error {
	m.setUnsent(box.Records)
	results, err := m.agent.Send(ctx, &creto.Signed{Envelope: &box.Envelope, Addenda: box.Addenda, Kind: kind.Send})
	if err != nil && !isRejected(err) {
		return err
	}
	failures := make([]error, len(box.Records))
	for i := range failures {
		if failures[i] = err; err == nil {
			failures[i] = refusalOf(kind.Send, results[i])
		}
		if err == nil && results[i].State == creto.StateStale {
			return failures[i]
		}
	}
	conflicts := make(map[uint64]bool)
	if err := m.store.update(func(t *txn) error {
		for i := range box.Records {
			switch rec := &box.Records[i]; {
			case failures[i] == nil:
				rec.Time, rec.Stored = results[i].Time.UnixNano(), m.now().UnixNano()
				t.put(bucketRecords, indexKey(results[i].Index), rec)
				if rec.Idempotency != (nhi.Digest{}) {
					t.put(bucketIdempotency, rec.Idempotency[:], results[i].Index)
				}
			case needsNewSession(failures[i]):
				endSession(t, rec.Session)
				if errors.Is(failures[i], kind.ReasonSequence) {
					conflicts[rec.Session] = true
				}
			}
		}
		t.delete(bucketMeta, keyOutbox)
		return nil
	}); err != nil {
		return err
	}
	m.setUnsent(nil)
	if len(m.confirmed) > maxConfirmed {
		clear(m.confirmed)
	}
	var again []*request
	for i, rec := range box.Records {
		m.confirmed[rec.Session] = m.confirmed[rec.Session] || failures[i] == nil
		r := m.inFlight[rec.Event]
		if r == nil {
			continue
		}
		delete(m.inFlight, rec.Event)
		switch r.attempts++; {
		case failures[i] == nil:
			r.finish(rec.sent(results[i].Index), nil)
		case needsNewSession(failures[i]) && r.attempts < maxAttempts:
			again = append(again, r)
		default:
			r.finish(nil, failures[i])
		}
	}
	m.requeue(again)
	m.closeSessions(ctx, conflicts)
	return nil
}

func needsNewSession(err error) bool {
	return errors.Is(err, kind.ReasonSessionEnded) || errors.Is(err, kind.ReasonSequence) || errors.Is(err, kind.ReasonHandshake)
}
