// Package change separates building an administrative change from submitting it, so that the CLI and
// the console use the same code. The CLI signs each event with a key at once. The console collects
// the events in a Plan, which a person then confirms with a passkey.
package change

import (
	"context"
	"fmt"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
	creto "github.com/creto-systems/creto/sdk/go"
)

// MaxEvents is the largest number of events in a Plan.
const MaxEvents = kind.MaxConfirmed

// Event is an event that has no signer yet.
type Event struct {
	Kind    string         `cbor:"1,keyasint"`
	Account nhi.ID         `cbor:"2,keyasint,omitzero"` // zero for the signer's default
	Body    []byte         `cbor:"3,keyasint"`
	Addenda []nhi.Addendum `cbor:"4,keyasint,omitempty"`
	// ID is the idempotency key of an event in a change request. Without one, Bind draws it.
	ID [16]byte `cbor:"5,keyasint,omitzero"`
}

// A Submitter commits or collects events.
type Submitter interface {
	Submit(context.Context, Event) error
}

// Submit encodes a body and submits it as an event.
func Submit(ctx context.Context, to Submitter, kind string, account nhi.ID, body interface{ Encode() ([]byte, error) }, addenda ...nhi.Addendum) error {
	encoded, err := body.Encode()
	if err != nil {
		return err
	}
	return to.Submit(ctx, Event{Kind: kind, Account: account, Body: encoded, Addenda: addenda})
}

// SignedBy returns a Submitter that signs and commits each event at once.
func SignedBy(signer *creto.Agent) Submitter { return signed{signer} }

type signed struct{ signer *creto.Agent }

func (s signed) Submit(ctx context.Context, e Event) error {
	var opts []creto.EventOption
	if e.Account != (nhi.ID{}) {
		opts = append(opts, creto.WithAccount(e.Account))
	}
	for _, a := range e.Addenda {
		opts = append(opts, creto.WithSaltedAddendum(a))
	}
	_, err := s.signer.Do(ctx, e.Kind, e.Body, opts...)
	return err
}

// Plan collects events without committing them, so code that builds a plan cannot read their results.
type Plan struct{ Events []Event }

// Submit adds an event to the plan.
func (p *Plan) Submit(_ context.Context, e Event) error {
	if len(p.Events) == MaxEvents {
		return fmt.Errorf("a change can have at most %d events; select fewer items", MaxEvents)
	}
	p.Events = append(p.Events, e)
	return nil
}

// Limits of a change request that is not large. Its confirmation has one more event, which accepts it.
const (
	MaxRequested    = MaxEvents - 1
	MaxRequestBytes = nhi.MaxLargeAddendumBytes - 1<<10 // of the encoded events
)

// Requested is how a change request's events are sent.
type Requested struct {
	Events []Event `cbor:"1,keyasint"`
	// Earlier are the requests that the same command has sent. Their events do not make this one stale.
	Earlier []uint64 `cbor:"2,keyasint,omitempty"`
	// Chunks announces further events, from level.LargeChanges. Each is the SHA-256 of an encoded
	// Requested that has only events.
	Chunks     []nhi.Digest `cbor:"3,keyasint,omitempty"`
	ChunkBytes uint32       `cbor:"4,keyasint,omitzero"` // of all of them
}
