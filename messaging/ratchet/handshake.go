package ratchet

import (
	"bytes"
	"crypto/ecdh"
	"crypto/hkdf"
	"crypto/mlkem"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
)

const (
	keySize = 32

	// HandshakeSize is the length of the ephemeral key and the KEM ciphertext, which precede the
	// initiator's messages until it has received one.
	HandshakeSize = keySize + mlkem.CiphertextSize768

	handshakeInfo   = "CretoMsgV1_CURVE25519_SHA-256_ML-KEM-768"
	transcriptLabel = "creto/msg/transcript/v1\x00"
)

// ErrKey reports a public key that is malformed or has low order.
var ErrKey = errors.New("invalid public key")

// Secret is an X25519 private key.
type Secret [keySize]byte

// NewSecret returns a random key.
func NewSecret() (s Secret) {
	rand.Read(s[:])
	return s
}

func (s Secret) private() *ecdh.PrivateKey {
	key, err := ecdh.X25519().NewPrivateKey(s[:])
	if err != nil {
		panic(err) // any 32 bytes are a key
	}
	return key
}

// Public returns the public key.
func (s Secret) Public() [keySize]byte { return [keySize]byte(s.private().PublicKey().Bytes()) }

func (s Secret) exchange(public [keySize]byte) ([]byte, error) {
	peer, err := ecdh.X25519().NewPublicKey(public[:])
	if err != nil {
		return nil, ErrKey
	}
	shared, err := s.private().ECDH(peer)
	if err != nil {
		return nil, ErrKey
	}
	return shared, nil
}

// Prekey is the public half of a PrekeySecret.
type Prekey struct {
	DH  [keySize]byte
	KEM []byte
}

// PrekeySecret is an X25519 key and the seed of an ML-KEM-768 key.
type PrekeySecret struct {
	DH  Secret               `cbor:"1,keyasint"`
	KEM [mlkem.SeedSize]byte `cbor:"2,keyasint"`
}

// NewPrekeySecret returns a random prekey.
func NewPrekeySecret() PrekeySecret {
	s := PrekeySecret{DH: NewSecret()}
	rand.Read(s.KEM[:])
	return s
}

func (s PrekeySecret) kem() *mlkem.DecapsulationKey768 {
	key, err := mlkem.NewDecapsulationKey768(s.KEM[:])
	if err != nil {
		panic(err) // any 64 bytes are a seed
	}
	return key
}

// Public returns the public keys.
func (s PrekeySecret) Public() Prekey {
	return Prekey{DH: s.DH.Public(), KEM: s.kem().EncapsulationKey().Bytes()}
}

// Bundle holds the responder's public keys. Without OneTime, the handshake uses the KEM key of Signed.
type Bundle struct {
	Identity [keySize]byte
	Signed   Prekey
	OneTime  *Prekey
}

// Secrets holds the private keys of a Bundle.
type Secrets struct {
	Identity Secret
	Signed   PrekeySecret
	OneTime  *PrekeySecret
}

// Public returns the bundle that an initiator needs.
func (s Secrets) Public() Bundle {
	b := Bundle{Identity: s.Identity.Public(), Signed: s.Signed.Public()}
	if s.OneTime != nil {
		b.OneTime = new(s.OneTime.Public())
	}
	return b
}

func (b Bundle) kemKey() []byte {
	if b.OneTime != nil {
		return b.OneTime.KEM
	}
	return b.Signed.KEM
}

// Initiate starts a session with the owner of a bundle.
func Initiate(identity Secret, peer Bundle) (*Session, error) {
	kem, err := mlkem.NewEncapsulationKey768(peer.kemKey())
	if err != nil {
		return nil, ErrKey
	}
	kemSecret, ciphertext := kem.Encapsulate()
	ephemeral := NewSecret()
	pairs := []keyPair{{identity, peer.Signed.DH}, {ephemeral, peer.Identity}, {ephemeral, peer.Signed.DH}}
	if peer.OneTime != nil {
		pairs = append(pairs, keyPair{ephemeral, peer.OneTime.DH})
	}
	public := ephemeral.Public()
	handshake := slices.Concat(public[:], ciphertext)
	s, err := newSession(pairs, kemSecret, identity.Public(), peer, handshake)
	if err != nil {
		return nil, err
	}
	s.Handshake, s.Remote = handshake, peer.Signed.DH
	if err := s.startSending(); err != nil {
		return nil, err
	}
	return s, nil
}

// Accept decrypts a message that begins with the handshake, and returns the responder's session.
func Accept(own Secrets, initiator [keySize]byte, message, associated []byte) (*Session, []byte, error) {
	if len(message) < HandshakeSize {
		return nil, nil, ErrMalformed
	}
	handshake := message[:HandshakeSize]
	ephemeral, last := [keySize]byte(handshake), own.Signed
	pairs := []keyPair{{own.Signed.DH, initiator}, {own.Identity, ephemeral}, {own.Signed.DH, ephemeral}}
	if own.OneTime != nil {
		pairs, last = append(pairs, keyPair{own.OneTime.DH, ephemeral}), *own.OneTime
	}
	kemSecret, err := last.kem().Decapsulate(handshake[keySize:])
	if err != nil {
		return nil, nil, ErrMalformed
	}
	s, err := newSession(pairs, kemSecret, initiator, own.Public(), handshake)
	if err != nil {
		return nil, nil, err
	}
	s.Local = own.Signed.DH // the first message replaces it
	plaintext, err := s.Decrypt(message, associated, true)
	if err != nil {
		return nil, nil, err
	}
	return s, plaintext, nil
}

type keyPair struct {
	secret Secret
	public [keySize]byte
}

// newSession derives the shared key and the digest of the handshake's public values.
func newSession(pairs []keyPair, kemSecret []byte, initiator [keySize]byte, b Bundle, handshake []byte) (*Session, error) {
	material := bytes.Repeat([]byte{0xff}, keySize)
	for _, p := range pairs {
		shared, err := p.secret.exchange(p.public)
		if err != nil {
			return nil, err
		}
		material = append(material, shared...)
	}
	root, err := hkdf.Key(sha256.New, append(material, kemSecret...), make([]byte, sha256.Size), handshakeInfo, keySize)
	if err != nil {
		return nil, fmt.Errorf("derive the shared key: %w", err)
	}
	var oneTime [keySize]byte // zero is not a valid key
	if b.OneTime != nil {
		oneTime = b.OneTime.DH
	}
	transcript := slices.Concat([]byte(transcriptLabel), initiator[:], b.Identity[:], b.Signed.DH[:], oneTime[:], b.kemKey(), handshake)
	return &Session{Root: [keySize]byte(root), Transcript: sha256.Sum256(transcript), HandshakeDigest: sha256.Sum256(handshake)}, nil
}
