//go:build !fips

//lint:file-ignore SA1019 Suite 2 pairs Ed448 with ML-DSA, and its signatures must verify forever.

package nhi

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/cloudflare/circl/ecc/goldilocks"
	"github.com/cloudflare/circl/sign/ed448"
	"github.com/cloudflare/circl/sign/mldsa/mldsa87"
)

const suite2Label = "COMPSIG-MLDSA87-Ed448-SHAKE256"

// ed448Neutral is the canonical encoding of the neutral element, (0, 1).
var ed448Neutral = [ed448.PublicKeySize]byte{1}

// suite2Public is an unpacked key of SuiteMLDSA87Ed448, about 66 KB in memory.
type suite2Public struct {
	mldsa mldsa87.PublicKey
	ed    ed448.PublicKey
}

// parseSuite2 validates and unpacks a key of suite2PublicKeySize bytes.
func parseSuite2(b []byte, id KeyID) (*PublicKey, error) {
	b = bytes.Clone(b)
	m, e := b[:mldsa87.PublicKeySize], b[mldsa87.PublicKeySize:]
	if allZero(m[32:]) { // t1 = 0: anyone can sign
		return nil, fmt.Errorf("parse public key: ML-DSA-87 key: %w", ErrWeakKey)
	}
	if err := checkEd448(e); err != nil {
		return nil, fmt.Errorf("parse public key: %w", err)
	}
	k := &suite2Public{ed: e}
	k.mldsa.Unpack((*[mldsa87.PublicKeySize]byte)(m))
	return &PublicKey{
		suite: SuiteMLDSA87Ed448, bytes: b, id: id, suite2: k,
		components: [2]Digest{ComponentID("mldsa87", m), ComponentID("ed448", e)},
	}, nil
}

// checkEd448 accepts the canonical encodings of points of order exactly L.
func checkEd448(pk []byte) error {
	a, err := goldilocks.FromBytes(pk) // refuses encodings that are not canonical
	if err != nil {
		return fmt.Errorf("Ed448 key is not the canonical encoding of a point: %w", ErrBadKey)
	}
	// circl's multiplication drops a point's torsion component, so [1]A equals A only if A has none.
	if bytes.Equal(pk, ed448Neutral[:]) || !(goldilocks.Curve{}).ScalarMult(&goldilocks.Scalar{1}, a).IsEqual(a) {
		return fmt.Errorf("Ed448 key: %w", ErrWeakKey)
	}
	return nil
}

func (p *suite2Public) verify(ctx string, digest *[prehashSize]byte, sig []byte) bool {
	if len(sig) != suite2SignatureSize {
		return false
	}
	m := suite2Message(ctx, digest)
	return mldsa87.Verify(&p.mldsa, m, []byte(suite2Label), sig[:mldsa87.SignatureSize]) &&
		verifyEd448(p.ed, m, sig[mldsa87.SignatureSize:])
}

// verifyEd448 requires S < L and R to be the encoding of [S]B - [k]A, of order exactly L. Under
// that rule the cofactored and cofactorless equations agree. circl checks all but the neutral R.
func verifyEd448(pk ed448.PublicKey, msg, sig []byte) bool {
	return !bytes.HasPrefix(sig, ed448Neutral[:]) && ed448.Verify(pk, msg, sig, "")
}

type suite2Private struct {
	mldsa *mldsa87.PrivateKey
	ed    ed448.PrivateKey
}

// newSuite2 derives the key of a seed of suite2SeedSize bytes and returns its public key too.
func newSuite2(seed []byte) (public []byte, k *suite2Private, _ error) {
	pk, sk := mldsa87.NewKeyFromSeed((*[mldsa87.SeedSize]byte)(seed))
	k = &suite2Private{sk, ed448.NewKeyFromSeed(seed[mldsa87.SeedSize:])}
	return append(pk.Bytes(), k.ed[ed448.SeedSize:]...), k, nil
}

func (k *suite2Private) sign(ctx string, msg []byte) ([]byte, error) {
	digest := shake256(msg)
	m := suite2Message(ctx, &digest)
	sig := make([]byte, mldsa87.SignatureSize, suite2SignatureSize)
	if err := mldsa87.SignTo(k.mldsa, m, []byte(suite2Label), false, sig); err != nil {
		return nil, fmt.Errorf("sign: %w", err)
	}
	return append(sig, ed448.Sign(k.ed, m, "")...), nil
}

// suite2Message returns M', which both components sign.
func suite2Message(ctx string, digest *[prehashSize]byte) []byte {
	return slices.Concat([]byte(compositePrefix+suite2Label), []byte{byte(len(ctx))}, []byte(ctx), digest[:])
}
