// Package disclosure verifies the file that proves one message, and the events of messaging. It is
// separate from the SDK's mailbox so that it builds for a browser.
package disclosure

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// Prefix begins every disclosure file. The rest is a File in canonical CBOR.
const Prefix = "creto-message-disclosure/v1\n"

// MaxSize bounds a disclosure file.
const MaxSize = len(Prefix) + canon.MaxBytes

// File is the content of a disclosure file.
type File struct {
	Proof     []byte         `cbor:"1,keyasint"` // event proof file
	Plaintext kind.Plaintext `cbor:"2,keyasint"`
}

// Message is a verified disclosure.
type Message struct {
	ID          uint64
	From, To    nhi.ID
	Time        time.Time
	ContentType string
	ReplyTo     uint64
	Content     []byte
	Report      *verify.Report
}

// ContentError means that the disclosed message differs from the one that the sender signed.
type ContentError struct{ ID uint64 }

func (e *ContentError) Error() string {
	return fmt.Sprintf("message %d: the content differs from the message's", e.ID)
}

// Verify checks a disclosure file. The error is a *verify.Failure if the event's proof fails.
func Verify(file []byte, trust *verify.Trust, o verify.Options) (*Message, error) {
	encoded, ok := bytes.CutPrefix(file, []byte(Prefix))
	if !ok {
		return nil, errors.New("the file is not a message disclosure")
	}
	var f File
	if err := canon.Unmarshal(encoded, &f); err != nil {
		return nil, fmt.Errorf("read disclosure: %w", err)
	}
	e, report, err := VerifyEvent(f.Proof, trust, o, kind.Send)
	if err != nil {
		return nil, err
	}
	body, err := kind.Decode[kind.SendBody](e.Body)
	if err != nil {
		return nil, fmt.Errorf("read disclosure: %w", err)
	}
	p := f.Plaintext
	if commitment, err := p.Commitment(); err != nil || commitment != body.Commitment {
		return nil, &ContentError{ID: e.Index}
	}
	return &Message{
		ID: e.Index, From: e.Agent, To: body.To, Time: time.Unix(0, e.Committed).UTC(), ContentType: p.ContentType, ReplyTo: p.ReplyTo, Content: p.Content, Report: report,
	}, nil
}

// Event is an accepted event that its agent signed and that is in the published log.
type Event struct {
	*nhi.Event
	Proof     []byte
	Index     uint64
	Committed int64
	Payload   []byte
	Signer    *nhi.PublicKey
}

// VerifyEvent checks the proof of an event of a kind.
func VerifyEvent(file []byte, trust *verify.Trust, o verify.Options, want string) (*Event, *verify.Report, error) {
	report, err := verify.VerifyEventProof(file, trust, o)
	if err != nil {
		return nil, report, err
	}
	proof, err := verify.DecodeEventProof(file)
	if err != nil {
		return nil, nil, err
	}
	leaf, err := verify.DecodeLeaf(proof.Leaf)
	if err != nil {
		return nil, nil, err
	}
	if proof.Evidence == nil || proof.Key == nil || len(proof.Payload) == 0 {
		return nil, nil, errors.New("the proof lacks the signed event")
	}
	e := &Event{Proof: file, Index: leaf.Index, Committed: leaf.Time, Payload: proof.Payload}
	if e.Event, err = nhi.DecodeEvent(proof.Payload); err != nil {
		return nil, nil, err
	}
	if e.Kind != want || e.Gateway != nil || leaf.Outcome.Code != verify.OutcomeAccepted {
		return nil, nil, fmt.Errorf("event %d is not an accepted %s event signed by its agent", leaf.Index, want)
	}
	if e.Signer, err = nhi.ParsePublicKey(nhi.Suite(proof.Key.Suite), proof.Key.Public); err != nil {
		return nil, nil, err
	}
	return e, report, nil
}
