//go:build fips

package nhi

// The FIPS build signs and verifies only with the Go Cryptographic Module, which has no Ed448.

import (
	"crypto/mldsa"
	"fmt"
)

type (
	mldsa65Public = moduleKey
	mldsa44Public = moduleKey
)

type moduleKey struct{ k *mldsa.PublicKey }

func unpackMLDSA65(b []byte) (*moduleKey, error) { return unpack(mldsa.MLDSA65(), b) }

func unpackMLDSA44(b []byte) (*moduleKey, error) { return unpack(mldsa.MLDSA44(), b) }

func unpack(params mldsa.Parameters, b []byte) (*moduleKey, error) {
	k, err := mldsa.NewPublicKey(params, b)
	if err != nil {
		return nil, fmt.Errorf("%s key: %w: %w", params, ErrBadKey, err)
	}
	return &moduleKey{k}, nil
}

func (p *moduleKey) verify(msg, ctx, sig []byte) bool {
	return mldsa.Verify(p.k, msg, sig, &mldsa.Options{Context: string(ctx)}) == nil
}

type (
	mldsa65Private = moduleSigner
	mldsa44Private = moduleSigner
)

type moduleSigner struct{ k *mldsa.PrivateKey }

func newMLDSA65(seed *[mldsaSeedSize]byte) ([]byte, moduleSigner) {
	return derive(mldsa.MLDSA65(), seed)
}

func newMLDSA44(seed *[mldsaSeedSize]byte) ([]byte, moduleSigner) {
	return derive(mldsa.MLDSA44(), seed)
}

func derive(params mldsa.Parameters, seed *[mldsaSeedSize]byte) ([]byte, moduleSigner) {
	k, err := mldsa.NewPrivateKey(params, seed[:])
	if err != nil {
		panic(err) // every seed is valid, so the build has a module without ML-DSA
	}
	return k.PublicKey().Bytes(), moduleSigner{k}
}

// sign is deterministic, so both builds make the same signature.
func (p moduleSigner) sign(dst, msg, ctx []byte) error {
	sig, err := p.k.SignDeterministic(msg, &mldsa.Options{Context: string(ctx)})
	copy(dst, sig)
	return err
}

type ed25519Public struct{ bytes []byte }

func (p *ed25519Public) verify(msg, sig []byte) bool { return verifyEd25519(p.bytes, msg, sig) }

// No key of SuiteMLDSA87Ed448 exists in this build, because both constructors fail.
type (
	suite2Public  struct{}
	suite2Private struct{}
)

func parseSuite2([]byte, KeyID) (*PublicKey, error) { return nil, errSuite2 }

func newSuite2([]byte) ([]byte, *suite2Private, error) { return nil, nil, errSuite2 }

func (*suite2Public) verify(string, *[prehashSize]byte, []byte) bool { return false }

func (*suite2Private) sign(string, []byte) ([]byte, error) { return nil, errSuite2 }
