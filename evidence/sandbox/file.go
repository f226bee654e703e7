// Package sandbox builds and verifies the evidence file of one long-lived sandbox.
//
// The file is a list of proven leaves. Verify derives every fact from them, and refuses a leaf that
// it does not use. docs/formats.md specifies the format and the checks.
package sandbox

import (
	"fmt"

	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// Magic starts an evidence file. The CBOR of Evidence follows, then the SHA-256 of both.
const Magic = "creto-sandbox/v1\n"

// Extension is the file name extension of evidence files.
const Extension = ".creto-sandbox"

const maxFile = 256 << 20

var errTooLarge = fmt.Errorf("the evidence is larger than the limit of %d MiB", maxFile>>20)

var format = container.Format[Evidence]{
	Kind: Kind, Magic: Magic, Subject: "a sandbox", Command: "creto sandbox evidence",
	MaxSize: maxFile, TooLarge: errTooLarge,
}

// Evidence is the content of an evidence file.
type Evidence struct {
	Template Entry   `cbor:"1,keyasint"`
	Create   Entry   `cbor:"2,keyasint"`
	Bind     Entry   `cbor:"3,keyasint"`
	Samples  []Entry `cbor:"4,keyasint,omitempty"` // in the log's order
	Gap      *Entry  `cbor:"5,keyasint,omitempty"`
	// Root registers the identity that the delegation chain starts with. An agent cannot read it.
	Root *Entry `cbor:"6,keyasint,omitempty"`
}

// Entry is one leaf, with the data that the leaf commits to and its proof omits.
type Entry struct {
	Proof  []byte `cbor:"1,keyasint"`           // an event proof file
	Body   []byte `cbor:"2,keyasint,omitempty"` // of a system leaf
	Detail []byte `cbor:"3,keyasint,omitempty"` // of the leaf's outcome
}

// Encode returns the evidence file.
func (e *Evidence) Encode() ([]byte, error) { return format.Encode(e) }

// Decode parses an evidence file. It verifies only the checksum.
func Decode(file []byte) (*Evidence, error) { return format.Decode(file) }

// record is a decoded Entry.
type record struct {
	*verify.Leaf
	proof *verify.EventProof
	event *nhi.Event // nil for a system leaf
	body  []byte
}

func (r *record) String() string { return fmt.Sprintf("leaf %d (%s)", r.Index, r.Kind) }

// decodeEntry checks an entry's kind, body and detail against its leaf. It does not verify the proof.
func decodeEntry(e *Entry, kindName string) (r *record, err error) {
	r = &record{body: e.Body}
	if r.proof, r.Leaf, err = container.DecodeProof(e.Proof); err != nil {
		return nil, err
	}
	if r.Kind != kindName {
		return nil, fmt.Errorf("%s is not of kind %s", r, kindName)
	}
	if r.event, err = container.CheckEntry(r.proof, r.Leaf, e.Body, e.Detail); err != nil {
		return nil, err
	}
	if r.event != nil {
		if r.proof.Key == nil {
			return nil, fmt.Errorf("the proof of %s lacks the event or its signature", r)
		}
		r.body = r.event.Body
	}
	return r, nil
}
