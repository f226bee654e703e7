package mailbox

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/messaging/disclosure"
	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// DisclosurePrefix begins every disclosure file. The rest is canonical CBOR.
const DisclosurePrefix = disclosure.Prefix

// MaxDisclosureSize bounds a disclosure file.
const MaxDisclosureSize = disclosure.MaxSize

// Disclose returns a file that proves one message to anybody who has the trust file, and reveals no
// other message. Either party can call it for RecordLifetime, while the ledger retains the event. The
// store does not keep the content, so the caller passes it.
func (m *Mailbox) Disclose(ctx context.Context, id uint64, content []byte) ([]byte, error) {
	if err := m.store.acquire(ctx); err != nil {
		return nil, err
	}
	var rec record
	var known bool
	err := m.store.view(func(t *txn) { rec, known = get[record](t, bucketRecords, indexKey(id)) })
	m.store.release()
	if err != nil {
		return nil, err
	}
	if !known || rec.Unreadable {
		return nil, fmt.Errorf("message %d: %w", id, ErrNoMessage)
	}
	rec.Opening.Content = content
	if commitment, err := rec.Opening.Commitment(); err != nil || commitment != rec.Commitment {
		return nil, fmt.Errorf("message %d: %w", id, ErrContent)
	}
	e, err := m.prove(ctx, id, kind.Send)
	if err != nil {
		return nil, err
	}
	if nhi.PayloadDigest(e.Payload) != rec.Event {
		return nil, fmt.Errorf("%w: event %d is not the message that was delivered under this ID", ErrUnproved, id)
	}
	encoded, err := canon.Marshal(disclosure.File{Proof: e.Proof, Plaintext: rec.Opening})
	if err != nil {
		return nil, err
	}
	return append([]byte(DisclosurePrefix), encoded...), nil
}

// Disclosure is a verified message: its sender signed this content for this recipient, and the ledger
// accepted it. It does not show that the recipient could decrypt it.
type Disclosure struct {
	ID          uint64
	From, To    nhi.ID
	Time        time.Time
	ContentType string
	ReplyTo     uint64 // the sender's unchecked claim
	Content     []byte
	Report      *verify.Report // of the event, with the sender's delegation chain
}

// VerifyDisclosure checks a file from Disclose, offline. The error is a *verify.Failure if the event's
// proof fails, and matches ErrContent if the message differs from the one that the sender signed.
func VerifyDisclosure(file []byte, trust *verify.Trust, o verify.Options) (*Disclosure, error) {
	m, err := disclosure.Verify(file, trust, o)
	if e, ok := errors.AsType[*disclosure.ContentError](err); ok {
		return nil, fmt.Errorf("message %d: %w", e.ID, ErrContent)
	}
	return (*Disclosure)(m), err
}
