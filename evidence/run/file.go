// Package run builds and verifies the evidence file of one run: a sandbox whose model calls and
// actions the ledger counts.
//
// The file has the sandbox's evidence and the proof of each leaf of the run. As many distinct leaves
// as the ledger counted leave no room for an omission. docs/formats.md specifies the format.
package run

import (
	"fmt"

	"github.com/creto-systems/creto/evidence/container"
	"github.com/creto-systems/creto/evidence/modelcall"
	"github.com/creto-systems/creto/nhi"
)

// Magic starts an evidence file. The CBOR of Evidence follows, then the SHA-256 of both.
const Magic = "creto-run/v1\n"

// Extension is the file name extension of evidence files.
const Extension = ".creto-run"

// maxFile limits a file, and each file nested in it.
const maxFile = 256 << 20

var errTooLarge = fmt.Errorf("the evidence is larger than the limit of %d MiB", maxFile>>20)

var format = container.Format[Evidence]{
	Kind: Kind, Magic: Magic, Subject: "a run", Command: "creto sandbox evidence --run",
	MaxSize: maxFile, TooLarge: errTooLarge,
}

// Evidence is the content of an evidence file.
type Evidence struct {
	Pool    []byte  `cbor:"1,keyasint"`           // the bytes of all nested files
	Sandbox Nested  `cbor:"2,keyasint"`           // a .creto-sandbox file
	End     Entry   `cbor:"3,keyasint"`           // the closing leaf
	Entries []Entry `cbor:"4,keyasint,omitempty"` // ascending by index
	// Books are results of pricebook.PackBook, in the order in which calls first name them.
	Books [][]byte `cbor:"5,keyasint,omitempty"`

	// The remaining fields are for display. Nothing proves them.

	Names           []modelcall.Name `cbor:"6,keyasint,omitempty"`
	OmittedRefusals uint64           `cbor:"7,keyasint,omitempty"`
}

// Entry is one leaf, with the data that the leaf commits to and its proof omits.
type Entry struct {
	Proof     Nested        `cbor:"1,keyasint"`           // an event proof file
	Body      []byte        `cbor:"2,keyasint,omitempty"` // of a system leaf
	Detail    []byte        `cbor:"3,keyasint,omitempty"` // of the leaf's outcome
	Arguments *nhi.Addendum `cbor:"4,keyasint,omitempty"` // of a request
	Approval  Nested        `cbor:"5,keyasint,omitempty"` // a request's .creto-approval file
	// Masked stands in for arguments that have credentials. Nothing proves it.
	Masked []byte `cbor:"6,keyasint,omitempty"`
}

// Encode returns the evidence file.
func (e *Evidence) Encode() ([]byte, error) { return format.Encode(e) }

// Decode parses an evidence file. It verifies only the checksum.
func Decode(file []byte) (*Evidence, error) { return format.Decode(file) }
