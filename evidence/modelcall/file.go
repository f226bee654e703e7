package modelcall

import (
	"fmt"

	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/nhi"
)

// Magic starts an evidence file. The CBOR of Evidence follows, then the SHA-256 of both.
const Magic = "creto-call/v1\n"

// Extension is the file name extension of evidence files.
const Extension = ".creto-call"

const (
	maxFile  = 16 << 20
	maxNames = 16 // the gateway and the longest chain fit
	maxName  = 256
	maxHolds = 16
)

var format = container.Format[Evidence]{
	Kind: Kind, Magic: Magic, Subject: "a model call", Command: "creto inference proof",
	MaxSize: maxFile, TooLarge: fmt.Errorf("the file is larger than %d MiB", maxFile>>20), Validate: (*Evidence).checkLimits,
}

// Evidence is the content of an evidence file.
type Evidence struct {
	// Reservation is the event proof of the call's inference.reserve leaf.
	Reservation []byte `cbor:"1,keyasint"`
	// Settlement is the event proof of its last inference.settle or system.inference.resolved leaf.
	Settlement []byte `cbor:"2,keyasint,omitempty"`
	// Resolution is the payload of a system.inference.resolved leaf, which event proofs omit.
	Resolution []byte `cbor:"3,keyasint,omitempty"`
	// Book is the result of pricebook.PackBook.
	Book []byte `cbor:"4,keyasint"`
	// Names are for display. Nothing proves them.
	Names []Name `cbor:"5,keyasint,omitempty"`
	// Holds are the event proofs of the settlements that shrank the hold before a resolution.
	Holds [][]byte `cbor:"6,keyasint,omitempty"`
	// HasFamilies is set if Book has fallback prices. A verifier that predates them then reports a
	// newer format instead of a damaged book.
	HasFamilies bool `cbor:"7,keyasint,omitempty"`
	// OnePerson does the same for a Book with one-person pricing.
	OnePerson bool `cbor:"8,keyasint,omitempty"`
}

// Name is the name of an identity.
type Name struct {
	ID   nhi.ID `cbor:"1,keyasint"`
	Name string `cbor:"2,keyasint"`
}

func (e *Evidence) checkLimits() error {
	if len(e.Names) > maxNames {
		return fmt.Errorf("the file has %d names, and the limit is %d", len(e.Names), maxNames)
	}
	if len(e.Holds) > maxHolds {
		return fmt.Errorf("the file has %d proofs of smaller holds, and the limit is %d", len(e.Holds), maxHolds)
	}
	for _, n := range e.Names {
		if len(n.Name) > maxName {
			return fmt.Errorf("the name of %s is longer than %d bytes", n.ID, maxName)
		}
	}
	return nil
}

// Encode returns the evidence file.
func (e *Evidence) Encode() ([]byte, error) { return format.Encode(e) }

// Decode parses an evidence file. It verifies only the checksum.
func Decode(file []byte) (*Evidence, error) { return format.Decode(file) }
