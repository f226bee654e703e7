package nhi

// This file has the rules for keys and signatures that both builds share. The libraries are in
// algorithms_circl.go and suite2.go, or in algorithms_fips.go.

import (
	"bytes"
	"crypto/ed25519"
	"fmt"

	"filippo.io/edwards25519"
)

const (
	mldsaSeedSize        = 32
	mldsa65PublicKeySize = 1952
	mldsa65SignatureSize = 3309
	mldsa44PublicKeySize = 1312
	mldsa44SignatureSize = 2420
	ed25519PublicKeySize = ed25519.PublicKeySize
	ed25519SignatureSize = ed25519.SignatureSize
	ed25519SeedSize      = ed25519.SeedSize
)

// parseMLDSA65 unpacks a public key. Every 1952 bytes unpack; t1 = 0 is refused,
// because under such a key anybody can produce signatures.
func parseMLDSA65(b []byte) (*mldsa65Public, error) {
	if len(b) != mldsa65PublicKeySize {
		return nil, fmt.Errorf("ML-DSA-65 key of %d bytes: %w", len(b), ErrBadKey)
	}
	if allZero(b[32:]) {
		return nil, fmt.Errorf("ML-DSA-65 key: %w", ErrWeakKey)
	}
	return unpackMLDSA65(b)
}

func parseMLDSA44(b []byte) (*mldsa44Public, error) {
	if len(b) != mldsa44PublicKeySize {
		return nil, fmt.Errorf("ML-DSA-44 key of %d bytes: %w", len(b), ErrBadKey)
	}
	if allZero(b[32:]) {
		return nil, fmt.Errorf("ML-DSA-44 key: %w", ErrWeakKey)
	}
	return unpackMLDSA44(b)
}

func newEd25519(seed []byte) ed25519.PrivateKey { return ed25519.NewKeyFromSeed(seed) }

func signEd25519(k ed25519.PrivateKey, msg []byte) []byte { return ed25519.Sign(k, msg) }

// verifyEd25519 is the one acceptance rule of the project, the standard
// library's: cofactorless, S < L. Libraries disagree only about keys and points
// outside the prime-order group (checkEd25519 refuses such keys).
func verifyEd25519(pk, msg, sig []byte) bool {
	return len(pk) == ed25519PublicKeySize && len(sig) == ed25519SignatureSize &&
		ed25519.Verify(pk, msg, sig)
}

// parseEd25519 takes a key that checkEd25519 accepts.
func parseEd25519(pk []byte) (*ed25519Public, error) {
	if err := checkEd25519(pk); err != nil {
		return nil, err
	}
	return &ed25519Public{bytes: bytes.Clone(pk)}, nil
}

// checkEd25519 accepts the canonical encodings of points of order exactly L.
func checkEd25519(pk []byte) error {
	if len(pk) != ed25519PublicKeySize {
		return fmt.Errorf("Ed25519 key of %d bytes: %w", len(pk), ErrBadKey)
	}
	a, err := new(edwards25519.Point).SetBytes(pk)
	if err != nil {
		return fmt.Errorf("Ed25519 key is no point: %w", ErrBadKey)
	}
	if string(a.Bytes()) != string(pk) {
		return fmt.Errorf("Ed25519 key is not in canonical form: %w", ErrBadKey)
	}
	identity := edwards25519.NewIdentityPoint()
	if a.Equal(identity) == 1 {
		return fmt.Errorf("Ed25519 key: %w", ErrWeakKey)
	}
	// [L]A as [L-1]A + A, since the scalar L itself is zero.
	minusOne := edwards25519.NewScalar().Subtract(edwards25519.NewScalar(), scalarOne())
	la := new(edwards25519.Point).VarTimeDoubleScalarBaseMult(minusOne, a, edwards25519.NewScalar())
	if la.Add(la, a).Equal(identity) != 1 {
		return fmt.Errorf("Ed25519 key: %w", ErrWeakKey)
	}
	return nil
}

func scalarOne() *edwards25519.Scalar {
	var one [32]byte
	one[0] = 1
	s, err := edwards25519.NewScalar().SetCanonicalBytes(one[:])
	if err != nil {
		panic(err) // 1 is canonical
	}
	return s
}

func allZero(b []byte) bool {
	var acc byte
	for _, c := range b {
		acc |= c
	}
	return acc == 0
}
