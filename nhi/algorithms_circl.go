//go:build !fips

package nhi

// The ordinary build uses circl for ML-DSA (FIPS 204), and curve25519-voi for the Ed25519 halves of
// composite keys, which verify many signatures each.

import (
	"bytes"
	"crypto/sha512"
	"sync/atomic"

	"github.com/cloudflare/circl/sign/mldsa/mldsa44"
	"github.com/cloudflare/circl/sign/mldsa/mldsa65"
	"github.com/oasisprotocol/curve25519-voi/curve"
	"github.com/oasisprotocol/curve25519-voi/curve/scalar"
)

// mldsa65Public is an unpacked ML-DSA-65 public key, about 33 KB in memory.
type mldsa65Public struct{ k mldsa65.PublicKey }

func unpackMLDSA65(b []byte) (*mldsa65Public, error) {
	p := new(mldsa65Public)
	p.k.Unpack((*[mldsa65PublicKeySize]byte)(b))
	return p, nil
}

func (p *mldsa65Public) verify(msg, ctx, sig []byte) bool {
	return len(sig) == mldsa65SignatureSize && mldsa65.Verify(&p.k, msg, ctx, sig)
}

type mldsa65Private struct{ k *mldsa65.PrivateKey }

func newMLDSA65(seed *[mldsaSeedSize]byte) (pk []byte, sk mldsa65Private) {
	p, s := mldsa65.NewKeyFromSeed(seed)
	return p.Bytes(), mldsa65Private{s}
}

// sign is deterministic (FIPS 204, 3.4): the same key and message give the same
// signature.
func (p mldsa65Private) sign(dst, msg, ctx []byte) error {
	return mldsa65.SignTo(p.k, msg, ctx, false, dst)
}

// mldsa44Public is an unpacked ML-DSA-44 public key.
type mldsa44Public struct{ k mldsa44.PublicKey }

func unpackMLDSA44(b []byte) (*mldsa44Public, error) {
	p := new(mldsa44Public)
	p.k.Unpack((*[mldsa44PublicKeySize]byte)(b))
	return p, nil
}

func (p *mldsa44Public) verify(msg, ctx, sig []byte) bool {
	return len(sig) == mldsa44SignatureSize && mldsa44.Verify(&p.k, msg, ctx, sig)
}

type mldsa44Private struct{ k *mldsa44.PrivateKey }

func newMLDSA44(seed *[mldsaSeedSize]byte) (pk []byte, sk mldsa44Private) {
	p, s := mldsa44.NewKeyFromSeed(seed)
	return p.Bytes(), mldsa44Private{s}
}

func (p mldsa44Private) sign(dst, msg, ctx []byte) error {
	return mldsa44.SignTo(p.k, msg, ctx, false, dst)
}

// tableAfter is how many signatures a key verifies before its table is worked out, which costs as much as ten of them and takes 40 KB.
const tableAfter = 32

// ed25519Public is an Ed25519 public key that verifies many signatures: from then on with a table of multiples of its point, which spares
// all doublings.
type ed25519Public struct {
	bytes []byte
	uses  atomic.Uint32
	table atomic.Pointer[curve.EdwardsBasepointTable] // of the negative point; nil until the key is worth it
}

// verify follows the rule of verifyEd25519.
func (p *ed25519Public) verify(msg, sig []byte) bool {
	if t := p.table.Load(); t != nil {
		return verifyByTable(t, p.bytes, msg, sig)
	}
	if p.uses.Add(1) == tableAfter {
		p.expand()
	}
	return verifyEd25519(p.bytes, msg, sig)
}

// expand works out the table.
func (p *ed25519Public) expand() {
	var y curve.CompressedEdwardsY
	copy(y[:], p.bytes)
	a, err := curve.NewEdwardsPoint().SetCompressedY(&y)
	if err != nil {
		return // not after checkEd25519; the standard library goes on verifying
	}
	p.table.Store(curve.NewEdwardsBasepointTable(a.Neg(a)))
}

// verifyByTable is verifyEd25519 for a key of prime order: S < L, and the encoding of [S]B - [k]A is that of R, byte by byte.
func verifyByTable(minusA *curve.EdwardsBasepointTable, pk, msg, sig []byte) bool {
	if len(sig) != ed25519SignatureSize {
		return false
	}
	s, err := scalar.NewFromCanonicalBytes(sig[32:])
	if err != nil {
		return false
	}
	h := sha512.New()
	h.Write(sig[:32])
	h.Write(pk)
	h.Write(msg)
	var digest [sha512.Size]byte
	k, err := scalar.NewFromBytesModOrderWide(h.Sum(digest[:0]))
	if err != nil {
		return false
	}
	var sb, ka curve.EdwardsPoint
	sb.MulBasepoint(curve.ED25519_BASEPOINT_TABLE, s)
	ka.MulBasepoint(minusA, k)
	var r curve.CompressedEdwardsY
	r.SetEdwardsPoint(sb.Add(&sb, &ka))
	return bytes.Equal(r[:], sig[:32])
}
