package change

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/nhi"
)

// Bound is a plan whose events are fixed, so that a passkey can confirm their digests and any node
// can build the same events again.
type Bound struct {
	Ledger nhi.Digest `cbor:"1,keyasint"`
	Tenant nhi.ID     `cbor:"2,keyasint"`
	Human  nhi.ID     `cbor:"3,keyasint"`
	Seed   nhi.Digest `cbor:"4,keyasint"` // of the events' IDs
	Events []Event    `cbor:"5,keyasint"`
}

// Bind fixes the plan's events for a person. It fails if one of them cannot be encoded.
func (p *Plan) Bind(ledgerID nhi.Digest, tenant, human nhi.ID) (*Bound, error) {
	b := &Bound{Ledger: ledgerID, Tenant: tenant, Human: human, Events: p.Events}
	rand.Read(b.Seed[:]) // never fails
	for i := range b.Events {
		if _, err := b.event(i, 0).Encode(); err != nil {
			return nil, fmt.Errorf("%s: %w", b.Events[i].Kind, err)
		}
	}
	return b, nil
}

// event returns event i as it is signed after the confirming event at an index.
func (b *Bound) event(i int, confirmation uint64) *nhi.Event {
	e := b.Events[i]
	id := sha256.Sum256(slices.Concat(b.Seed[:], []byte{byte(i)}))
	ev := &nhi.Event{V: 1, LedgerID: b.Ledger, Tenant: b.Tenant, ID: cmp.Or(e.ID, [16]byte(id[:16])), Kind: e.Kind, Agent: b.Human, Account: e.Account, Body: e.Body}
	for _, a := range e.Addenda {
		ev.Addenda = append(ev.Addenda, nhi.AddendumDigest(a))
	}
	ev.Gateway = &nhi.Gateway{Token: nhi.ConfirmationToken(confirmation), Intent: ev.ConfirmationDigest()}
	return ev
}

// Digests returns what the passkey confirms.
func (b *Bound) Digests() []nhi.Digest {
	digests := make([]nhi.Digest, len(b.Events))
	for i := range digests {
		digests[i] = b.event(i, 0).Gateway.Intent
	}
	return digests
}

// StepError says which event of a plan failed. The events before it are committed.
type StepError struct {
	Events []Event
	Step   int // index in Events
	Err    error
}

func (e *StepError) Error() string {
	return fmt.Sprintf("step %d of %d (%s): %v", e.Step+1, len(e.Events), e.Events[e.Step].Kind, e.Err)
}

func (e *StepError) Unwrap() error { return e.Err }

// Commit calls submit for each event after the first done, and stops with a *StepError if it fails.
// confirmation is the index of the confirming event.
func (b *Bound) Commit(ctx context.Context, confirmation uint64, done int, submit func(context.Context, *nhi.Event, []nhi.Addendum) error) error {
	for i := done; i < len(b.Events); i++ {
		if err := submit(ctx, b.event(i, confirmation), b.Events[i].Addenda); err != nil {
			return &StepError{Events: b.Events, Step: i, Err: err}
		}
	}
	return nil
}
