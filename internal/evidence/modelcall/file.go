package modelcall

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// Magic starts an evidence file. The CBOR of Evidence follows, then the SHA-256 of both.
const Magic = "creto-call/v1\n"

// Extension is the file name extension of evidence files.
const Extension = ".creto-call"

const (
	maxFile  = 16 << 20
	maxNames = 16 // the gateway and the longest chain fit
	maxName  = 256
)

var errChecksum = errors.New("the file's checksum does not match its content")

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
}

// Name is the name of an identity.
type Name struct {
	ID   nhi.ID `cbor:"1,keyasint"`
	Name string `cbor:"2,keyasint"`
}

// Encode returns the evidence file.
func (e *Evidence) Encode() ([]byte, error) {
	body, err := canon.Marshal(e)
	if err != nil {
		return nil, fmt.Errorf("encode call evidence: %w", err)
	}
	file := append([]byte(Magic), body...)
	sum := sha256.Sum256(file)
	return append(file, sum[:]...), nil
}

// Decode parses an evidence file. It verifies only the checksum.
func Decode(file []byte) (*Evidence, error) {
	if !bytes.HasPrefix(file, []byte(Magic)) {
		return nil, errors.New("the file is not the evidence of a model call")
	}
	if len(file) > maxFile {
		return nil, fmt.Errorf("the file is larger than %d MiB", maxFile>>20)
	}
	end := len(file) - sha256.Size
	if end < len(Magic) || sha256.Sum256(file[:end]) != [sha256.Size]byte(file[end:]) {
		return nil, errChecksum
	}
	e := new(Evidence)
	if err := canon.UnmarshalMax(file[len(Magic):end], e, maxFile); err != nil {
		return nil, fmt.Errorf("decode call evidence: %w", err)
	}
	if len(e.Names) > maxNames {
		return nil, fmt.Errorf("the file has %d names, and the limit is %d", len(e.Names), maxNames)
	}
	for _, n := range e.Names {
		if len(n.Name) > maxName {
			return nil, fmt.Errorf("the name of %s is longer than %d bytes", n.ID, maxName)
		}
	}
	return e, nil
}
