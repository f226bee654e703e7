package mailbox

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	defaultLimit = 100
	maxPoll      = 10 * time.Second
)

// Message is a received message. Its content is untrusted input and conveys no authority.
type Message struct {
	ID          uint64     // index of its event; the same on every delivery
	From        nhi.ID     // zero if the signature does not verify
	Link        nhi.LinkID // the sender's delegation
	Time        time.Time  // commit time, as the node reports it
	ContentType string
	ReplyTo     uint64 // the sender's unchecked claim; check From before you rely on it
	Content     []byte
	LastResort  bool // its session started without a one-time prekey
	// Err says why the message is unreadable, or is nil. Acknowledge it either way: the sender then
	// sees the state "unreadable". Only a message with a *KeyError can wait for AcceptKeys instead.
	Err error
}

// ReceiveOptions control one Receive call.
type ReceiveOptions struct {
	Limit int           // default: 100; at most 256
	Wait  time.Duration // how long to wait if no message is pending
}

// Receive returns the oldest messages that have not been acknowledged, or none after the wait. It
// returns the same messages again until Ack. Messages with a *KeyError get only the room that the
// others leave, so they can stay pending in any number.
func (m *Mailbox) Receive(ctx context.Context, o ReceiveOptions) ([]*Message, error) {
	if o.Limit < 0 || o.Limit > kind.MaxAck || o.Wait < 0 {
		return nil, fmt.Errorf("the limit must be between 1 and %d, and the wait must not be negative", kind.MaxAck)
	}
	limit, start := cmp.Or(o.Limit, defaultLimit), time.Now()
	receipts := make(map[uint64]bool) // that this call has repeated
	stored, unsent, err := m.takeFetched(ctx, nil, nil, limit, receipts)
	if err != nil || len(stored) == limit && !slices.ContainsFunc(stored, awaitsKeys) {
		return stored, err
	}
	if unsent && len(m.sending) == 0 { // no Send call is at work
		_ = m.Flush(ctx) // a failure must not block reading; Send and Flush report it
	}
	for {
		wait := o.Wait - time.Since(start)
		if len(stored) > 0 {
			wait = 0
		}
		var messages []*Message
		fetched, err := m.fetch(ctx, limit, wait)
		if err == nil {
			messages, _, err = m.takeFetched(ctx, fetched, nil, limit, receipts)
		}
		if err == nil {
			messages = m.takePastHeld(ctx, messages, fetched, limit, receipts)
		}
		switch {
		case err != nil && len(stored) > 0:
			return stored, nil
		case err != nil, len(messages) > 0, len(fetched) == 0 && time.Since(start) >= o.Wait:
			return messages, err
		}
		stored = nil
	}
}

// awaitsKeys reports whether AcceptKeys can make a message readable.
func awaitsKeys(msg *Message) bool {
	_, ok := errors.AsType[*KeyError](msg.Err)
	return ok
}

// takePastHeld fetches further pages while all messages so far await keys, so that their senders cannot
// block the others. messages is the result of the first page, which it returns after any failure.
func (m *Mailbox) takePastHeld(ctx context.Context, messages []*Message, page []*cretov1.EncryptedMessage, limit int, receipts map[uint64]bool) []*Message {
	isDeliverable := func(msg *Message) bool { return !awaitsKeys(msg) }
	var skipped []uint64
	for len(page) > 0 && len(messages) > 0 && !slices.ContainsFunc(messages, isDeliverable) {
		for _, msg := range page {
			skipped = append(skipped, msg.GetIndex())
		}
		skip := kind.Skip{Count: len(skipped), Last: skipped[len(skipped)-1]}
		var err error
		page, err = m.fetch(metadata.AppendToOutgoingContext(ctx, kind.SkipHeader, skip.String()), kind.MaxAck, 0)
		if err != nil || len(page) == 0 || page[0].GetIndex() <= skip.Last { // the node has skipped nothing
			break
		}
		next, _, err := m.takeFetched(ctx, page, skipped, limit, receipts)
		if err != nil {
			break
		}
		messages = next
	}
	return messages
}

// errNotHeld means that an older message must be decrypted first.
var errNotHeld = errors.New("a skipped message does not await keys")

// checkHeld returns errNotHeld unless all the messages await keys.
func (m *Mailbox) checkHeld(ids []uint64) error {
	var failure error
	err := m.store.view(func(t *txn) {
		for _, id := range ids {
			if e, _ := get[inboxEntry](t, bucketInbox, indexKey(id)); e.Fingerprint == "" {
				failure = errNotHeld
			}
		}
	})
	return cmp.Or(err, failure)
}

func (m *Mailbox) fetch(ctx context.Context, limit int, wait time.Duration) ([]*cretov1.EncryptedMessage, error) {
	millis := (min(max(wait, 0), maxPoll) + time.Millisecond - 1) / time.Millisecond
	r, err := m.api.FetchMessages(ctx, &cretov1.FetchMessagesRequest{Tenant: m.tenant[:], Agent: m.id[:], Limit: uint32(limit), WaitMs: uint32(millis)})
	if err != nil {
		return nil, err
	}
	m.noticeDirectory(r.GetKeys())
	return r.GetMessages()[:min(len(r.GetMessages()), limit)], nil
}

// takeFetched decrypts messages into the inbox and returns its oldest entries. It reports other failures
// only if the inbox is empty. skipped are the older messages that the node has left out. unsent reports
// that the outbox holds a batch.
func (m *Mailbox) takeFetched(ctx context.Context, fetched []*cretov1.EncryptedMessage, skipped []uint64, limit int, receipts map[uint64]bool) (messages []*Message, unsent bool, err error) {
	if err := m.receiving.lock(ctx); err != nil {
		return nil, false, err
	}
	defer m.receiving.unlock()
	if err := m.store.acquire(ctx); err != nil {
		return nil, false, err
	}
	defer m.store.release()
	readInbox := func() error {
		return m.store.view(func(t *txn) {
			messages, unsent = oldestEntries(t, limit), t.has(bucketMeta, keyOutbox)
		})
	}
	if len(fetched) == 0 {
		if err := readInbox(); err != nil || len(messages) > 0 {
			return messages, unsent, err
		}
		return nil, unsent, m.refreshIfDue(ctx)
	}
	if err := m.checkHeld(skipped); err != nil {
		return nil, false, err
	}
	// If another store has taken over the mailbox, this one must not report its messages as unreadable.
	if err := m.refreshIfDue(ctx); err != nil {
		return nil, false, err
	}
	failure := m.decryptAll(ctx, fetched, receipts)
	if err := readInbox(); err != nil || len(messages) > 0 {
		return messages, unsent, err
	}
	return nil, unsent, failure
}

// oldestEntries reads the inbox in order. Messages that await keys get the room that the others leave.
func oldestEntries(t *txn, limit int) (messages []*Message) {
	var held []*Message
	each(t, bucketInbox, func(key []byte, e inboxEntry) bool {
		if msg := e.message(binary.BigEndian.Uint64(key)); !awaitsKeys(msg) {
			messages = append(messages, msg)
		} else if len(held) < limit {
			held = append(held, msg)
		}
		return len(messages) < limit
	})
	messages = append(messages, held[:min(len(held), limit-len(messages))]...)
	slices.SortFunc(messages, func(a, b *Message) int { return cmp.Compare(a.ID, b.ID) })
	return messages
}

func (e inboxEntry) message(id uint64) *Message {
	msg := &Message{
		ID: id, From: e.From, Link: e.Link, Time: timeOf(e.Time), ContentType: e.ContentType, ReplyTo: e.ReplyTo, Content: e.Content, LastResort: e.LastResort,
	}
	switch {
	case e.Fingerprint != "":
		msg.Err = &KeyError{Reason: e.Problem, Peer: e.From, Fingerprint: e.Fingerprint}
	case e.Problem != "":
		msg.Err = e.Problem
	}
	return msg
}

// Ack deletes received messages from the store and signs their receipt on the ledger. It is safe to
// repeat. If the receipt fails, the next Receive submits it again.
func (m *Mailbox) Ack(ctx context.Context, ids ...uint64) error {
	ids = slices.Compact(slices.Sorted(slices.Values(ids)))
	for chunk := range slices.Chunk(ids, kind.MaxAck) {
		receipt, err := m.removeFromInbox(ctx, chunk)
		if err != nil {
			return err
		}
		if err := m.submit(ctx, kind.Ack, receipt); err != nil {
			return err
		}
	}
	return nil
}

func (m *Mailbox) removeFromInbox(ctx context.Context, ids []uint64) (receipt kind.AckBody, err error) {
	if err := m.store.acquire(ctx); err != nil {
		return receipt, err
	}
	defer m.store.release()
	err = m.store.update(func(t *txn) error {
		for _, id := range ids {
			entry, waiting := get[inboxEntry](t, bucketInbox, indexKey(id))
			rec, known := get[record](t, bucketRecords, indexKey(id))
			if !waiting && (!known || rec.Outgoing) {
				return fmt.Errorf("message %d: %w", id, ErrNoMessage)
			}
			if !known { // only unreadable messages have no record yet
				t.put(bucketRecords, indexKey(id), record{Event: entry.Event, Stored: m.now().UnixNano(), Unreadable: true})
			}
			addToReceipt(&receipt, id, entry.Problem != "" || !waiting && rec.Unreadable)
			t.delete(bucketInbox, indexKey(id))
		}
		return nil
	})
	return receipt, err
}

func addToReceipt(receipt *kind.AckBody, id uint64, unreadable bool) {
	if unreadable {
		receipt.Unreadable = append(receipt.Unreadable, id)
	} else {
		receipt.Read = append(receipt.Read, id)
	}
}
