// Package approval builds and verifies the evidence file of one approval request.
//
// The file is a set of proven leaves. Verify derives every fact from them, and refuses a file with
// content that it does not use. docs/formats.md specifies the format and the checks.
package approval

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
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

var (
	errChecksum = errors.New("the file's checksum does not match its content")
	errTooLarge = fmt.Errorf("the evidence exceeds the limit of %d MiB or %d leaves", maxFile>>20, maxEntries)
)

// Evidence is the content of an evidence file.
type Evidence struct {
	Request uint64 `cbor:"1,keyasint"`
	// Chains and Policies are the parts of the kind.RequestStatement that no leaf contains.
	Chains   []Chain  `cbor:"2,keyasint"`
	Policies []string `cbor:"3,keyasint,omitempty"`
	Entries  []Entry  `cbor:"4,keyasint"` // ascending by index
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
}

// freeze returns the part of a published chain that a request's digest covers.
func (c *Chain) freeze(published *kind.Chain) kind.Chain {
	frozen := kind.Chain{Name: c.Name, Hold: published.Hold}
	for i, s := range published.Steps {
		frozen.Steps = append(frozen.Steps, kind.Step{Eligible: append([]nhi.ID{}, c.Steps[i]...), Approve: s.Approve, Deny: s.Deny, Timeout: s.Timeout})
	}
	return frozen
}

// Encode returns the evidence file.
func (e *Evidence) Encode() ([]byte, error) {
	body, err := canon.Marshal(e)
	if err != nil {
		return nil, fmt.Errorf("encode approval evidence: %w", err)
	}
	file := append([]byte(Magic), body...)
	if len(file)+sha256.Size > maxFile || len(e.Entries) > maxEntries {
		return nil, errTooLarge
	}
	sum := sha256.Sum256(file)
	return append(file, sum[:]...), nil
}

// Decode parses an evidence file. It verifies only the checksum.
func Decode(file []byte) (*Evidence, error) {
	end := len(file) - sha256.Size
	switch {
	case !bytes.HasPrefix(file, []byte(Magic)):
		return nil, errors.New("the file is not the evidence of an approval")
	case len(file) > maxFile:
		return nil, errTooLarge
	case end < len(Magic) || sha256.Sum256(file[:end]) != [sha256.Size]byte(file[end:]):
		return nil, errChecksum
	}
	e := new(Evidence)
	if err := canon.UnmarshalMax(file[len(Magic):end], e, maxFile); err != nil {
		return nil, fmt.Errorf("decode approval evidence: %w", err)
	}
	if len(e.Entries) > maxEntries {
		return nil, errTooLarge
	}
	return e, nil
}
