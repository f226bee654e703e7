package ratchet

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
)

const (
	headerSize = keySize + 4 + 4 // ratchet key, length of the previous chain, message number

	// Overhead is what encryption adds to a plaintext: the header, the nonce and the tag.
	Overhead = headerSize + 12 + 16

	// MaxChain is the most messages that one chain can have. It bounds the work of skipping.
	MaxChain = 1000

	rootInfo = "creto/msg/root/v1"
)

// Errors of Decrypt and Accept, besides ErrKey.
var (
	ErrMalformed = errors.New("malformed message")
	ErrAuth      = errors.New("message authentication failed")
	ErrReplay    = errors.New("the message's key has been used or discarded")
)

// Session is one party's state. Its fields are exported for storage only, and most are secret.
type Session struct {
	Transcript      [32]byte `cbor:"1,keyasint"`
	HandshakeDigest [32]byte `cbor:"2,keyasint"`
	Handshake       []byte   `cbor:"3,keyasint,omitempty"` // while the initiator has received nothing
	Root            [32]byte `cbor:"4,keyasint"`
	Local           Secret   `cbor:"5,keyasint"`
	LocalPublic     [32]byte `cbor:"6,keyasint"`
	Remote          [32]byte `cbor:"7,keyasint"`
	Sending         Chain    `cbor:"8,keyasint"`
	Receiving       Chain    `cbor:"9,keyasint"` // zero until a message has been received
	Previous        uint32   `cbor:"10,keyasint"`
}

// Chain is a symmetric ratchet.
type Chain struct {
	Key  [32]byte `cbor:"1,keyasint"`
	Next uint32   `cbor:"2,keyasint"` // number of the next message
}

// step advances the chain and returns the message key.
func (c *Chain) step() [keySize]byte {
	derive := func(constant byte) [keySize]byte {
		mac := hmac.New(sha256.New, c.Key[:])
		mac.Write([]byte{constant})
		return [keySize]byte(mac.Sum(nil))
	}
	key := derive(1)
	c.Key, c.Next = derive(2), c.Next+1
	return key
}

// stepRoot mixes the exchange of the current ratchet keys into the root key and returns a new chain.
func (s *Session) stepRoot() (Chain, error) {
	shared, err := s.Local.exchange(s.Remote)
	if err != nil {
		return Chain{}, err
	}
	keys, err := hkdf.Key(sha256.New, shared, s.Root[:], rootInfo, 2*keySize)
	if err != nil {
		return Chain{}, fmt.Errorf("derive the root key: %w", err)
	}
	s.Root = [keySize]byte(keys)
	return Chain{Key: [keySize]byte(keys[keySize:])}, nil
}

func (s *Session) startSending() (err error) {
	s.Local, s.Previous = NewSecret(), s.Sending.Next
	s.LocalPublic = s.Local.Public()
	s.Sending, err = s.stepRoot()
	return err
}

// newAEAD uses random nonces, so that a session restored from a copy does not repeat a key and nonce.
func newAEAD(key [keySize]byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// SealedSize returns the length of the next message for a plaintext of n bytes.
func (s *Session) SealedSize(n int) int { return len(s.Handshake) + Overhead + n }

// Encrypt advances the session and returns a message. Store the session before sending the message.
func (s *Session) Encrypt(plaintext, associated []byte) ([]byte, error) {
	if s.Sending.Next >= MaxChain {
		return nil, fmt.Errorf("a session can send at most %d messages in a row", MaxChain)
	}
	header := binary.BigEndian.AppendUint32(slices.Clone(s.LocalPublic[:]), s.Previous)
	header = binary.BigEndian.AppendUint32(header, s.Sending.Next)
	aead, err := newAEAD(s.Sending.step())
	if err != nil {
		return nil, err
	}
	message := append(append(make([]byte, 0, s.SealedSize(len(plaintext))), s.Handshake...), header...)
	return aead.Seal(message, nil, plaintext, slices.Concat(s.Transcript[:], associated, header)), nil
}

// Decrypt returns the plaintext of a message, which begins with the handshake if withHandshake is set.
// The session changes only if Decrypt succeeds.
func (s *Session) Decrypt(message, associated []byte, withHandshake bool) ([]byte, error) {
	if withHandshake {
		if len(message) < HandshakeSize {
			return nil, ErrMalformed
		}
		if sha256.Sum256(message[:HandshakeSize]) != s.HandshakeDigest {
			return nil, ErrAuth
		}
		message = message[HandshakeSize:]
	}
	if len(message) < Overhead {
		return nil, ErrMalformed
	}
	header, sealed := message[:headerSize], message[headerSize:]
	remote, number := [keySize]byte(header), binary.BigEndian.Uint32(header[keySize+4:])
	if number >= MaxChain {
		return nil, ErrMalformed
	}
	next := *s
	newChain := remote != s.Remote || s.Receiving == Chain{}
	if newChain {
		var err error
		next.Remote = remote
		if next.Receiving, err = next.stepRoot(); err != nil {
			return nil, err
		}
	}
	if number < next.Receiving.Next {
		return nil, ErrReplay
	}
	for next.Receiving.Next < number {
		next.Receiving.step()
	}
	aead, err := newAEAD(next.Receiving.step())
	if err != nil {
		return nil, err
	}
	plaintext, err := aead.Open(nil, nil, sealed, slices.Concat(s.Transcript[:], associated, header))
	if err != nil {
		return nil, ErrAuth
	}
	if newChain {
		if err := next.startSending(); err != nil {
			return nil, err
		}
	}
	next.Handshake = nil
	*s = next
	return plaintext, nil
}
