package keyring

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/internal/fips"
	"github.com/creto-systems/creto/internal/secretfile"
)

// KEK is a key-encryption key: it wraps the record keys of addenda. The key lies in a file, a token or a service; whoever has it
// must be every voter. Implementations are safe for concurrent use and bound the time of a call. Nothing of it is called inside Apply.
type KEK interface {
	// ID names the key, the same on every node: what Wrap returns begins with it (WrapHeader).
	ID() ID
	// Wrap encrypts a 32-byte record key so that Unwrap with the same additional data returns it. The result begins with
	// WrapHeader and is at most 256 bytes. The error matches ErrUnavailable if the key cannot be reached now.
	Wrap(key, additional []byte) ([]byte, error)
	// Unwrap is the inverse of Wrap; the error matches ErrUnwrap if this KEK did not wrap it or it was changed, and
	// ErrUnavailable if the key cannot be reached now.
	Unwrap(wrapped, additional []byte) ([]byte, error)
}

// ID names a key-encryption key.
type ID [idSize]byte

// String returns the id in hexadecimal.
func (id ID) String() string { return hex.EncodeToString(id[:]) }

// ParseID is the inverse of String.
func ParseID(s string) (id ID, err error) {
	b, err := hex.DecodeString(s)
	if err != nil || len(b) != idSize || hex.EncodeToString(b) != s {
		return id, fmt.Errorf("id of a key-encryption key %q is not %d hexadecimal digits", s, 2*idSize)
	}
	return ID(b), nil
}

// NewID derives an id from what distinguishes a key, under a domain of its own for each kind of KEK.
func NewID(domain string, parts ...string) (id ID) {
	h := sha256.New()
	fmt.Fprintf(h, "creto/kek/%s/v1\x00", domain)
	for _, p := range parts {
		fmt.Fprintf(h, "%d:%s", len(p), p)
	}
	copy(id[:], h.Sum(nil))
	return id
}

// WrapHeader is what every wrapped key begins with: version ‖ id of the KEK.
func WrapHeader(id ID) []byte { return append([]byte{wrapVersion}, id[:]...) }

// WrappedBy returns the id of the KEK that wrapped a key, and what follows the header.
func WrappedBy(wrapped []byte) (id ID, rest []byte, ok bool) {
	const head = 1 + idSize
	if len(wrapped) < head || wrapped[0] != wrapVersion {
		return id, nil, false
	}
	return ID(wrapped[1:head]), wrapped[head:], true
}

var (
	// ErrUnwrap says that a wrapped record key is not this KEK's, or was changed.
	ErrUnwrap = errors.New("record key cannot be unwrapped")
	// ErrUnavailable says that a key-encryption key cannot be reached now: try again.
	ErrUnavailable = errors.New("key-encryption key cannot be reached")
	// ErrNoKEK says that a node does not hold the key-encryption key that is asked for.
	ErrNoKEK = errors.New("this node does not hold the key-encryption key")
)

const (
	kekSize     = 32
	idSize      = 8
	wrapVersion = 1
)

// FileKEK is a KEK whose key lies in a file that every voter holds.
type FileKEK struct {
	aead   cipher.AEAD
	id     ID
	random io.Reader
}

// NewFileKEK returns the KEK of 32 key bytes. random draws nonces.
func NewFileKEK(key []byte, random io.Reader) (*FileKEK, error) {
	if len(key) != kekSize {
		return nil, fmt.Errorf("key-encryption key of %d bytes is not %d", len(key), kekSize)
	}
	aead, err := newGCM(key)
	if err != nil {
		return nil, err
	}
	d := sha256.Sum256(append([]byte("creto/kek/v1\x00"), key...))
	k := &FileKEK{aead: aead, random: random}
	copy(k.id[:], d[:])
	return k, nil
}

// CreateFile writes a new key to a file that must not exist yet, mode 0600, synced.
func CreateFile(path string, random io.Reader) error {
	key := make([]byte, kekSize)
	if _, err := io.ReadFull(random, key); err != nil {
		return fmt.Errorf("draw key-encryption key: %w", err)
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("create key-encryption key: %w", err)
	}
	if err := errors.Join(durable.WriteAndClose(f, key), durable.SyncDir(filepath.Dir(path))); err != nil {
		return fmt.Errorf("create key-encryption key %s: %w", path, err)
	}
	return nil
}

// LoadFile reads a key written by CreateFile. A file that others may read is refused where the system has modes.
func LoadFile(path string, random io.Reader) (*FileKEK, error) {
	key, err := secretfile.ReadPrefix(path, kekSize+1, secretfile.Owner)
	if err != nil {
		return nil, fmt.Errorf("load key-encryption key: %w", err)
	}
	if len(key) != kekSize {
		return nil, fmt.Errorf("load key-encryption key %s: not %d bytes", path, kekSize)
	}
	return NewFileKEK(key, random)
}

// ID is derived from the key.
func (k *FileKEK) ID() ID { return k.id }

// Wrap returns version ‖ key id ‖ nonce ‖ AES-256-GCM.
func (k *FileKEK) Wrap(key, additional []byte) ([]byte, error) {
	return sealGCM(k.aead, k.random, WrapHeader(k.id), key, additional)
}

// Unwrap is the inverse of Wrap.
func (k *FileKEK) Unwrap(wrapped, additional []byte) ([]byte, error) {
	id, rest, ok := WrappedBy(wrapped)
	if !ok || id != k.id {
		return nil, ErrUnwrap
	}
	key, err := openGCM(k.aead, rest, additional)
	if err != nil {
		return nil, ErrUnwrap
	}
	return key, nil
}

func newGCM(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, fmt.Errorf("make cipher: %w", err)
	}
	newAEAD := cipher.NewGCM
	if fips.Enabled {
		// The module must draw the nonce. It puts it where sealGCM does, and has a NonceSize of 0.
		newAEAD = cipher.NewGCMWithRandomNonce
	}
	aead, err := newAEAD(block)
	if err != nil {
		return nil, fmt.Errorf("make cipher: %w", err)
	}
	return aead, nil
}

// sealGCM appends nonce ‖ ciphertext to dst.
func sealGCM(aead cipher.AEAD, random io.Reader, dst, plain, additional []byte) ([]byte, error) {
	nonce := make([]byte, aead.NonceSize())
	if _, err := io.ReadFull(random, nonce); err != nil {
		return nil, fmt.Errorf("draw nonce: %w", err)
	}
	return aead.Seal(append(dst, nonce...), nonce, plain, additional), nil
}

func openGCM(aead cipher.AEAD, sealed, additional []byte) ([]byte, error) {
	n := aead.NonceSize()
	if len(sealed) < n {
		return nil, errors.New("ciphertext is too short")
	}
	return aead.Open(nil, sealed[:n], sealed[n:], additional)
}
