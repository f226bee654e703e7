// Package request records change requests in the ledger.
//
// A node records a request, with its events in a sealed addendum. An admin's passkey then confirms an
// Accept event followed by those events. The ledger accepts a request once, and a refused event ends
// a confirmation, so two admins cannot both commit it. The addendum is erased when the request ends.
//
// A large request has further events in chunks, and its confirmation is a chain of parts; see large.go.
// So is that of a request that needs two admins; see second.go. A person with the billing role confirms
// their own requests, which can have only some kinds; see billing.go.
package request

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// The event kinds.
const (
	KindSettings = "change.settings"     // the authority signs it, or two admins confirm it
	KindRequest  = "change.request"      // a node signs it
	KindAccept   = "change.accept"       // an admin's passkey confirms it
	KindSecond   = "change.second"       // another admin's passkey confirms it
	KindChunk    = "change.chunk"        // a node signs it
	KindPart     = "change.part"         // an admin's passkey confirms it, directly or through earlier parts
	KindClose    = "change.close"        // a node signs it
	KindEnded    = "system.change.ended" // its body is a CloseBody
)

// MaxProposers is the most proposers that a tenant can have.
const MaxProposers = 64

// State is the state of a request. The values are stored, and appear in the API.
type State string

// The states. The last four are final.
const (
	Waiting   State = "waiting"
	Confirmed State = "confirmed" // its events are being committed
	Done      State = "done"      // it was confirmed; some of its events may have been refused
	Rejected  State = "rejected"
	Withdrawn State = "withdrawn"
	Expired   State = "expired"
)

// SettingsBody allows or forbids change requests in a tenant.
type SettingsBody struct {
	Enabled   bool     `cbor:"1,keyasint,omitzero"`
	Proposers []nhi.ID `cbor:"2,keyasint,omitempty"` // people and agents; ascending
}

// Body opens a request. Its ID is the index of this event.
type Body struct {
	Sender nhi.ID     `cbor:"1,keyasint"`
	Plan   nhi.Digest `cbor:"2,keyasint"` // of the addendum
	// Proposed means that the sender acts as a proposer. Otherwise only they can confirm.
	Proposed bool  `cbor:"3,keyasint,omitzero"`
	Expires  int64 `cbor:"4,keyasint"` // ns
	// Billing means that the sender acts in the billing role, not as an admin. It requires level.BillingLogins.
	Billing bool `cbor:"5,keyasint,omitzero"`
}

// AcceptBody starts the events of a request.
type AcceptBody struct {
	Request uint64 `cbor:"1,keyasint"`
	Sender  nhi.ID `cbor:"2,keyasint"` // so that the passkey's signature covers it
}

// CloseBody ends a request.
type CloseBody struct {
	Request uint64 `cbor:"1,keyasint"`
	State   State  `cbor:"2,keyasint"`
	By      nhi.ID `cbor:"3,keyasint,omitzero"` // the admin who rejected it

	// From level.Unobserved, a rejection says what the request asked for, because its events are erased.
	Steps    []Step `cbor:"4,keyasint,omitempty"`
	Unlisted uint64 `cbor:"5,keyasint,omitzero"` // events that Steps does not cover
}

// Step describes an event of a rejected request. It has nothing that is erasable.
type Step struct {
	Kind    string `cbor:"1,keyasint"`
	Subject nhi.ID `cbor:"2,keyasint,omitzero"`
	Name    string `cbor:"3,keyasint,omitempty"`
}

// Limits of CloseBody.Steps.
const (
	MaxSteps    = 20
	MaxStepName = 512 // bytes
)

func (b *CloseBody) hasSteps() bool { return len(b.Steps) > 0 || b.Unlisted > 0 }

type body interface{ check() error }

func (b *SettingsBody) check() error {
	if len(b.Proposers) > MaxProposers {
		return fmt.Errorf("there are %d proposers; the limit is %d", len(b.Proposers), MaxProposers)
	}
	for i, id := range b.Proposers {
		if id.IsZero() || i > 0 && compareIDs(b.Proposers[i-1], id) >= 0 {
			return errors.New("the proposers are not sorted and unique")
		}
	}
	return nil
}

func (b *Body) check() error {
	if b.Sender.IsZero() || b.Plan == (nhi.Digest{}) {
		return errors.New("the sender or the plan is missing")
	}
	if b.Proposed && b.Billing {
		return errors.New("the sender cannot act both as a proposer and in the billing role")
	}
	return nil
}

func (*AcceptBody) check() error { return nil }

func (b *CloseBody) check() error {
	if !slices.Contains([]State{Done, Rejected, Withdrawn}, b.State) || b.By.IsZero() == (b.State == Rejected) {
		return errors.New("a request can be closed as done, as withdrawn, or as rejected by an admin")
	}
	isLong := func(s Step) bool { return max(len(s.Kind), len(s.Name)) > MaxStepName }
	if b.hasSteps() && b.State != Rejected || len(b.Steps) > MaxSteps || slices.ContainsFunc(b.Steps, isLong) {
		return fmt.Errorf("only a rejection can list steps, and at most %d with names of up to %d bytes", MaxSteps, MaxStepName)
	}
	return nil
}

func compareIDs(a, b nhi.ID) int { return bytes.Compare(a[:], b[:]) }

// Encode sorts the proposers and returns the canonical body.
func (b *SettingsBody) Encode() ([]byte, error) {
	slices.SortFunc(b.Proposers, compareIDs)
	b.Proposers = slices.Compact(b.Proposers)
	if err := b.check(); err != nil {
		return nil, err
	}
	return canon.Marshal(b)
}

// Encode returns the canonical body.
func (b *AcceptBody) Encode() ([]byte, error) { return canon.Marshal(b) }

func decode(ev *nhi.Event) (b body, _ error) {
	switch ev.Kind {
	case KindSettings:
		b = new(SettingsBody)
	case KindRequest:
		b = new(Body)
	case KindAccept:
		b = new(AcceptBody)
	case KindSecond:
		b = new(SecondBody)
	case KindChunk:
		b = new(ChunkBody)
	case KindPart:
		b = new(PartBody)
	default:
		b = new(CloseBody)
	}
	if err := canon.Unmarshal(ev.Body, b); err != nil {
		return nil, err
	}
	return b, b.check()
}
