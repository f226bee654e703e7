package kind

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"

	"github.com/creto-systems/creto/nhi"
)

// Limits of erasable arguments.
const (
	MaxArguments     = 1 << 20 // bytes of the canonical form
	MaxArgumentDepth = 256     // objects and arrays open at once
)

// CanonicalArguments returns the form in which a JSON object is stored as an action's arguments.
// It is RFC 8785, except that numbers stay as they were written, so that none is rounded. Empty text
// means {}. Errors are *InvalidError and never quote the arguments.
func CanonicalArguments(text []byte) ([]byte, error) {
	if len(text) == 0 {
		return []byte("{}"), nil
	}
	tooLarge := func(n int) error {
		return invalid("arguments", fmt.Sprintf("have %d bytes; the limit is %d", n, MaxArguments))
	}
	if len(text) > 8*MaxArguments { // an escape has at most six bytes
		return nil, tooLarge(len(text))
	}
	if err := checkArguments(text); err != nil {
		return nil, err
	}
	v := jsontext.Value(bytes.Clone(text))
	if err := v.Canonicalize(jsontext.CanonicalizeRawInts(false), jsontext.CanonicalizeRawFloats(false)); err != nil {
		return nil, invalid("arguments", "are not one JSON object")
	}
	if len(v) > MaxArguments {
		return nil, tooLarge(len(v))
	}
	return v, nil
}

// checkArguments refuses JSON that is too deep, or that two parsers could read differently.
func checkArguments(text []byte) error {
	d := jsontext.NewDecoder(bytes.NewBuffer(text))
	if d.PeekKind() != '{' {
		return invalid("arguments", "are not a JSON object")
	}
	for {
		switch _, err := d.ReadToken(); {
		case err == io.EOF:
			return nil
		case errors.Is(err, jsontext.ErrDuplicateName):
			return invalid("arguments", fmt.Sprintf("repeat a member's name after byte %d", d.InputOffset()))
		case err != nil:
			return invalid("arguments", fmt.Sprintf("are not valid JSON, or not valid Unicode, after byte %d", d.InputOffset()))
		case d.StackDepth() > MaxArgumentDepth:
			return invalid("arguments", fmt.Sprintf("are nested deeper than %d", MaxArgumentDepth))
		}
	}
}

// SlotKey returns the RequestBody.Key of an erasable action: key with slot as its last four bytes,
// big-endian. Salted digests cannot show that two actions are equal, so each different action that
// shares an idempotency key, operation, resource and run takes the next slot.
func SlotKey(key nhi.Digest, slot uint32) nhi.Digest {
	binary.BigEndian.PutUint32(key[len(key)-4:], slot)
	return key
}

// CallDigest returns what the log keeps of the ID of a tool call or a conversation:
// SHA-256("creto/tool-call/v1\0" ‖ id), or zero for an empty ID.
func CallDigest(id string) nhi.Digest {
	if id == "" {
		return nhi.Digest{}
	}
	return sha256.Sum256([]byte("creto/tool-call/v1\x00" + id))
}
