// Package container implements what the evidence files of approvals, sandboxes and model calls have
// in common: the file layout, the verification steps and the classification of failures.
//
// A file is a magic line, the canonical CBOR of its content, and the SHA-256 of both. The checksum
// detects damage only. The proofs in the content provide authenticity.
package container

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi/canon"
)

var errChecksum = errors.New("the file's checksum does not match its content")

// Format describes one type of evidence file, whose content has type T.
type Format[T any] struct {
	Kind    verify.FileKind
	Magic   string
	Subject string // what a file is the evidence of, such as "an approval"
	Command string // the command that downloads a file

	MaxSize  int   // of a whole file, in bytes
	TooLarge error // the error for a larger file
	// Validate, if set, checks the limits of decoded content.
	Validate func(*T) error
}

// Encode returns the file with the given content.
func (f *Format[T]) Encode(content *T) ([]byte, error) {
	body, err := canon.Marshal(content)
	if err != nil {
		return nil, fmt.Errorf("encode %s evidence: %w", f.Kind, err)
	}
	size := len(f.Magic) + len(body) + sha256.Size
	if size > f.MaxSize {
		return nil, f.TooLarge
	}
	file := append(append(make([]byte, 0, size), f.Magic...), body...)
	sum := sha256.Sum256(file)
	return append(file, sum[:]...), nil
}

// Decode parses a file. It checks the checksum and the limits, but no proof.
func (f *Format[T]) Decode(file []byte) (*T, error) {
	end := len(file) - sha256.Size
	switch {
	case !bytes.HasPrefix(file, []byte(f.Magic)):
		return nil, fmt.Errorf("the file is not the evidence of %s", f.Subject)
	case len(file) > f.MaxSize:
		return nil, f.TooLarge
	case end < len(f.Magic) || sha256.Sum256(file[:end]) != [sha256.Size]byte(file[end:]):
		return nil, errChecksum
	}
	content := new(T)
	if err := canon.UnmarshalMax(file[len(f.Magic):end], content, f.MaxSize); err != nil {
		return nil, fmt.Errorf("decode %s evidence: %w", f.Kind, err)
	}
	if f.Validate != nil {
		if err := f.Validate(content); err != nil {
			return nil, err
		}
	}
	return content, nil
}

// Read decodes a file from r, of which it reads at most MaxSize+1 bytes. It also returns the detail
// of the step verify.StepFile. The error is a *verify.Failure.
func (f *Format[T]) Read(r io.Reader) (content *T, detail string, err error) {
	file, err := io.ReadAll(io.LimitReader(r, int64(f.MaxSize)+1))
	if err == nil {
		content, err = f.Decode(file)
	}
	switch {
	case errors.Is(err, errChecksum):
		return nil, "", Fail(verify.ClassDamaged, err, "download it again with `"+f.Command+"`")
	case err != nil:
		return nil, "", f.Malformed(err)
	}
	return content, fmt.Sprintf("the evidence of %s, %d bytes; the checksum matches", f.Subject, len(file)), nil
}

// Malformed returns the failure for a file, or a part of one, that cannot be parsed.
func (f *Format[T]) Malformed(err error) error {
	return Fail(verify.ClassMalformed, err, "pass a complete file from `"+f.Command+"`; a newer format needs a newer verifier")
}
