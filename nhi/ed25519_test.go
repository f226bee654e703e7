//go:build !fips

package nhi

import (
	"crypto/ed25519"
	"crypto/sha512"
	"math/rand/v2"
	"testing"

	"filippo.io/edwards25519"
)

// smallOrderPoints are the eight points of small order, the identity first: where libraries disagree.
func smallOrderPoints(t *testing.T) []*edwards25519.Point {
	t.Helper()
	// [L] of any point has small order; that of one of the first encodings has order 8.
	var points []*edwards25519.Point
	for y := byte(2); len(points) == 0; y++ {
		var enc [32]byte
		enc[0] = y
		p, err := new(edwards25519.Point).SetBytes(enc[:])
		if err != nil {
			continue
		}
		minusOne := edwards25519.NewScalar().Subtract(edwards25519.NewScalar(), scalarOne())
		small := new(edwards25519.Point).VarTimeDoubleScalarBaseMult(minusOne, p, edwards25519.NewScalar())
		small.Add(small, p)
		four := new(edwards25519.Point).Add(small, small)
		four.Add(four, four)
		if four.Equal(edwards25519.NewIdentityPoint()) == 1 {
			continue // order 4 or less
		}
		q := edwards25519.NewIdentityPoint()
		for range 8 {
			points = append(points, new(edwards25519.Point).Set(q))
			q.Add(q, small)
		}
	}
	return points
}

// TestEd25519AgreesWithStandardLibrary: what verifies halves of composites accepts what crypto/ed25519 accepts and nothing else, under
// every key that parses: signatures with bits flipped, S + L, R with a part of small order (which a verifier that multiplies by the
// cofactor accepts), R and S of nobody's.
func TestEd25519AgreesWithStandardLibrary(t *testing.T) {
	r := rand.New(rand.NewChaCha8([32]byte{25}))
	seed := make([]byte, ed25519SeedSize)
	points := smallOrderPoints(t)
	accepted, refused := 0, 0
	compare := func(what string, k *ed25519Public, pk, msg, sig []byte, want bool) {
		t.Helper()
		std := ed25519.Verify(pk, msg, sig)
		if got := verifyByTable(k.table.Load(), pk, msg, sig); got != std {
			t.Errorf("%s: got %v, crypto/ed25519 %v: key %x message %x signature %x", what, got, std, pk, msg, sig)
		}
		if std != want {
			t.Errorf("%s: crypto/ed25519 says %v, want %v", what, std, want)
		}
		if std {
			accepted++
		} else {
			refused++
		}
	}
	// L, little-endian.
	order := [32]byte{0xed, 0xd3, 0xf5, 0x5c, 0x1a, 0x63, 0x12, 0x58, 0xd6, 0x9c, 0xf7, 0xa2, 0xde, 0xf9, 0xde, 0x14, 31: 0x10}
	for n := range 64 {
		for i := range seed {
			seed[i] = byte(r.Uint32())
		}
		sk := ed25519.NewKeyFromSeed(seed)
		pk := sk.Public().(ed25519.PublicKey)
		k, err := parseEd25519(pk)
		if err != nil {
			t.Fatal(err)
		}
		k.expand()
		msg := make([]byte, n*7)
		for i := range msg {
			msg[i] = byte(r.Uint32())
		}
		sig := ed25519.Sign(sk, msg)
		compare("as signed", k, pk, msg, sig, true)
		compare("another message", k, pk, append(msg, 0), sig, false)
		compare("shorter", k, pk, msg, sig[:63], false)
		for range 8 {
			bad := append([]byte(nil), sig...)
			bad[r.IntN(64)] ^= 1 << r.IntN(8)
			compare("a bit flipped", k, pk, msg, bad, false)
		}
		high, carry := append([]byte(nil), sig...), 0
		for i := range order {
			carry += int(sig[32+i]) + int(order[i])
			high[32+i], carry = byte(carry), carry>>8
		}
		compare("S + L", k, pk, msg, high, false)
		for i, p := range points {
			// R with a part of small order, S made for it: only the equation times the cofactor holds.
			s, err := edwards25519.NewScalar().SetUniformBytes(append(seed, seed...))
			if err != nil {
				t.Fatal(err)
			}
			rp := new(edwards25519.Point).ScalarBaseMult(s)
			rp.Add(rp, p)
			sig := signWithR(t, sk, msg, rp.Bytes(), s)
			compare("R with a part of small order", k, pk, msg, sig, i == 0)
		}
		for _, p := range points {
			compare("R of small order", k, pk, msg, append(p.Bytes(), sig[32:]...), false)
		}
		// y = 1 and y = 0 as p + 1 and p: encodings that are not canonical.
		for _, first := range []byte{0xed, 0xee} {
			odd := make([]byte, 64)
			for i := 1; i < 31; i++ {
				odd[i] = 0xff
			}
			odd[0], odd[31] = first, 0x7f
			copy(odd[32:], sig[32:])
			compare("R not canonical", k, pk, msg, odd, false)
		}
	}
	if accepted < 64 || refused < 64*20 {
		t.Errorf("compared %d good and %d bad signatures, want more", accepted, refused)
	}
}

// signWithR makes the S that goes with a given R = [s]B (+ a part of small order).
func signWithR(t *testing.T, sk ed25519.PrivateKey, msg, rb []byte, s *edwards25519.Scalar) []byte {
	t.Helper()
	h := sha512Sum(sk[:32])
	a, err := edwards25519.NewScalar().SetBytesWithClamping(h[:32])
	if err != nil {
		t.Fatal(err)
	}
	k, err := edwards25519.NewScalar().SetUniformBytes(sha512Sum(rb, sk[32:], msg))
	if err != nil {
		t.Fatal(err)
	}
	return append(append([]byte(nil), rb...), edwards25519.NewScalar().MultiplyAdd(k, a, s).Bytes()...)
}

func sha512Sum(parts ...[]byte) []byte {
	h := sha512.New()
	for _, p := range parts {
		h.Write(p)
	}
	return h.Sum(nil)
}

// TestEd25519KeyGetsTable: a key that verifies many signatures goes over to its table, and accepts the same ones before and after.
func TestEd25519KeyGetsTable(t *testing.T) {
	sk := ed25519.NewKeyFromSeed(make([]byte, ed25519SeedSize))
	k, err := parseEd25519(sk.Public().(ed25519.PublicKey))
	if err != nil {
		t.Fatal(err)
	}
	msg := []byte("message")
	good := ed25519.Sign(sk, msg)
	bad := append([]byte{good[0] ^ 1}, good[1:]...)
	for i := range tableAfter {
		if got, want := k.table.Load() != nil, 2*i >= tableAfter; got != want {
			t.Errorf("after %d signatures: has a table: got %v, want %v", 2*i, got, want)
		}
		if !k.verify(msg, good) || k.verify(msg, bad) {
			t.Errorf("after %d signatures: got another answer than before", 2*i)
		}
	}
}
