// Package seal encrypts and authenticates state that a client carries between requests, so that
// any node can continue a sign-in that another node began.
package seal

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/base64"
	"errors"

	"github.com/creto-systems/creto/nhi/canon"
)

// ErrInvalid means that a text was not sealed with this key and context, or was changed.
var ErrInvalid = errors.New("invalid sealed value")

// Key seals and opens values.
type Key struct{ aead cipher.AEAD }

// NewKey derives the key for a label from a secret of at least 32 bytes.
func NewKey(secret []byte, label string) (*Key, error) {
	if len(secret) < 32 {
		return nil, errors.New("the console's secret is shorter than 32 bytes")
	}
	key, err := hkdf.Key(sha256.New, secret, nil, label, 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return nil, err
	}
	return &Key{aead}, nil
}

// Seal returns a CBOR-encodable value as URL-safe text that opens only with the same context.
func (k *Key) Seal(context string, value any) string {
	return base64.RawURLEncoding.EncodeToString(k.aead.Seal(nil, nil, canon.MustMarshal(value), []byte(context)))
}

// Open decodes the result of Seal into value, or returns ErrInvalid.
func (k *Key) Open(context, text string, value any) error {
	sealed, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil {
		return ErrInvalid
	}
	plain, err := k.aead.Open(nil, nil, sealed, []byte(context))
	if err != nil || canon.Unmarshal(plain, value) != nil {
		return ErrInvalid
	}
	return nil
}
