// Package approval builds and verifies the evidence file of one approval request or allowed action.
//
// The file is a set of proven leaves. Verify derives every fact from them, and refuses a file with
// content that it does not use. docs/formats.md specifies the format and the checks.
package approval

import (
	"fmt"

	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// Magic starts an evidence file. The CBOR of Evidence follows, then the SHA-256 of both.
const Magic = "creto-approval/v1\n"

// Extension is the file name extension of evidence files.
const Extension = ".creto-approval"

const (
	maxFile    = 64 << 20
	maxEntries = 2048
)

var errTooLarge = fmt.Errorf("the evidence exceeds the limit of %d MiB or %d leaves", maxFile>>20, maxEntries)

var format = container.Format[Evidence]{
	Kind: Kind, Magic: Magic, Subject: "an approval", Command: "creto approval evidence",
	MaxSize: maxFile, TooLarge: errTooLarge, Validate: (*Evidence).checkLimits,
}

// Evidence is the content of an evidence file.
type Evidence struct {
	Request uint64 `cbor:"1,keyasint"`
	// Chains and Policies are the parts of the kind.RequestStatement that no leaf contains.
	Chains   []Chain  `cbor:"2,keyasint"`
	Policies []string `cbor:"3,keyasint,omitempty"`
	Entries  []Entry  `cbor:"4,keyasint"` // ascending by index
	// Proposal is the event proof of the settlement of the model call that proposed the action.
	Proposal []byte `cbor:"5,keyasint,omitempty"`
	// Owner is set if the policy left the action to the agent's owner. A verifier that predates that
	// then reports a newer format instead of tampering.
	Owner nhi.ID `cbor:"6,keyasint,omitzero"`
	// AnyMember is set if any member of a step's groups could vote, and Chains lists only a few.
	AnyMember bool `cbor:"7,keyasint,omitzero"`
	// ProviderData is set if a name comes with other data from the identity provider. Like Owner, it
	// makes earlier verifiers report a newer format.
	ProviderData bool `cbor:"8,keyasint,omitzero"`
	// Level7 is set if the file lists the request's causes, or a move to another team cancelled it. It
	// too makes earlier verifiers report a newer format.
	Level7 bool `cbor:"9,keyasint,omitzero"`
}

// Chain lists whom a chain of the policy asks in each step, as fixed when the request opened.
type Chain struct {
	Name  string     `cbor:"1,keyasint"`
	Steps [][]nhi.ID `cbor:"2,keyasint"`
}

// Entry is one leaf, with the data that the leaf commits to and its proof omits.
type Entry struct {
	Proof   []byte         `cbor:"1,keyasint"`           // an event proof file
	Body    []byte         `cbor:"2,keyasint,omitempty"` // of a system leaf
	Detail  []byte         `cbor:"3,keyasint,omitempty"` // of the leaf's outcome
	Addenda []nhi.Addendum `cbor:"4,keyasint,omitempty"`

	// These stand in for addenda that have credentials. Nothing proves them.

	MaskedArguments []byte `cbor:"5,keyasint,omitempty"` // of a request, or suggested ones
	MaskedReason    []byte `cbor:"6,keyasint,omitempty"` // of a request
}

// freeze returns the part of a published chain that a request's digest covers.
func (c *Chain) freeze(published *kind.Chain) kind.Chain {
	frozen := kind.Chain{Name: c.Name, Hold: published.Hold}
	for i, s := range published.Steps {
		frozen.Steps = append(frozen.Steps, kind.Step{Eligible: append([]nhi.ID{}, c.Steps[i]...), Approve: s.Approve, Deny: s.Deny, Timeout: s.Timeout})
	}
	return frozen
}

func (e *Evidence) checkLimits() error {
	if len(e.Entries) > maxEntries {
		return errTooLarge
	}
	return nil
}

// Encode returns the evidence file.
func (e *Evidence) Encode() ([]byte, error) {
	if err := e.checkLimits(); err != nil {
		return nil, err
	}
	return format.Encode(e)
}

// Decode parses an evidence file. It verifies only the checksum.
func Decode(file []byte) (*Evidence, error) { return format.Decode(file) }
