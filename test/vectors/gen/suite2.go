//lint:file-ignore SA1019 Suite 2 pairs Ed448 with ML-DSA, and its signatures must verify forever.

package main

import (
	"cmp"
	"crypto/sha256"
	"crypto/sha3"
	"encoding/base64"
	"errors"
	"math/big"
	"slices"

	"filippo.io/mldsa"
	"github.com/cloudflare/circl/ecc/goldilocks"
	"github.com/cloudflare/circl/math/fp448"
	"github.com/cloudflare/circl/sign/ed448"

	"github.com/creto-systems/creto/nhi/canon"
)

const (
	label87   = "COMPSIG-MLDSA87-Ed448-SHAKE256"
	ed448Size = 57 // of a point or a scalar
)

type suite2File struct {
	signatureFile
	KeyFile string `json:"key_file"` // of key a
}

// suite2Cases returns the vectors of mldsa87-ed448.
func suite2Cases() (*suite2File, error) {
	seed := sha3.SumSHAKE256([]byte("creto test key a"), 32+ed448Size)
	mKey, err := mldsa.NewPrivateKey(mldsa.MLDSA87(), seed[:32])
	if err != nil {
		return nil, err
	}
	eKey := ed448.NewKeyFromSeed(seed[32:])
	mPublic, ePublic := mKey.PublicKey().Bytes(), []byte(eKey[ed448Size:])
	public := slices.Concat(mPublic, ePublic)
	id := sha256.Sum256(slices.Concat([]byte("creto/key/v1\x00mldsa87-ed448\x00"), public))

	msg := []byte("message")
	prime := slices.Concat([]byte(prefix+label87), []byte{byte(len(ctxEvent))}, []byte(ctxEvent), sha3.SumSHAKE256(msg, 64))
	m, mErr := mKey.SignDeterministic(prime, &mldsa.Options{Context: label87})
	unlabelled, uErr := mKey.SignDeterministic(prime, &mldsa.Options{})
	if err := errors.Join(mErr, uErr); err != nil {
		return nil, err
	}
	e := ed448.Sign(eKey, prime, "")

	// withR signs with a chosen encoding R whose prime-order part is [r]B (RFC 8032, 5.2.6).
	l := goldilocks.Curve{}.Order()
	order, secret := fromLittle(l[:]), sha3.SumSHAKE256(seed[32:], ed448Size)
	secret[0], secret[55], secret[56] = secret[0]&^3, secret[55]|0x80, 0
	a := fromLittle(secret)
	withR := func(encoded []byte, r *big.Int) []byte {
		k := fromLittle(sha3.SumSHAKE256(slices.Concat([]byte("SigEd448\x00\x00"), encoded, ePublic, prime), 2*ed448Size))
		return slices.Concat(m, encoded, toLittle(k.Mod(k.Add(k.Mul(k, a), r), order)))
	}
	// Adding the point (0, -1) of order 2 negates both coordinates.
	fieldPrime := fp448.P()
	p := fromLittle(fieldPrime[:])
	mixed := toLittle(new(big.Int).Sub(p, fromLittle(ePublic[:56])))
	mixed[56] = ePublic[56] ^ 0x80
	y := func(n int64) []byte { return toLittle(big.NewInt(n)) }

	cases := []signatureCase{
		{Name: "deterministic signature", Sig: slices.Concat(m, e), Valid: true},
		{Name: "chosen R of prime order", Sig: withR(ePublic, a), Valid: true},
		{Name: "R of mixed order, valid under the cofactored equation", Sig: withR(mixed, a)},
		{Name: "R is the neutral element", Sig: withR(y(1), new(big.Int))},
		{Name: "S + L", Sig: slices.Concat(m, e[:ed448Size], toLittle(new(big.Int).Add(fromLittle(e[ed448Size:]), order)))},
		{Name: "ML-DSA half and zeros", Sig: slices.Concat(m, make([]byte, len(e)))},
		{Name: "zeros and Ed448 half", Sig: slices.Concat(make([]byte, len(m)), e)},
		{Name: "ML-DSA half without its context", Sig: slices.Concat(unlabelled, e)},
		{Name: "only the ML-DSA half", Sig: m},
		{Name: "trailing byte", Sig: slices.Concat(m, e, []byte{0})},
		{Name: "offered under another context", Sig: slices.Concat(m, e), Ctx: ctxDlg},
	}
	for i := range cases {
		c := &cases[i]
		c.API, c.Key, c.Msg, c.Ctx = "composite", "a", msg, cmp.Or(c.Ctx, ctxEvent)
	}
	for _, c := range []signatureCase{
		{Name: "key truncated", PK: public[:len(public)-1]},
		{Name: "t1 = 0", PK: slices.Concat(mPublic[:32], make([]byte, len(mPublic)-32), ePublic)},
		{Name: "Ed448 half is the neutral element", PK: slices.Concat(mPublic, y(1))},
		{Name: "Ed448 half of order 2", PK: slices.Concat(mPublic, toLittle(new(big.Int).Sub(p, big.NewInt(1))))},
		{Name: "Ed448 half of order 4", PK: slices.Concat(mPublic, y(0))},
		{Name: "Ed448 half of mixed order", PK: slices.Concat(mPublic, mixed)},
		{Name: "Ed448 half with a spare bit set", PK: slices.Concat(mPublic, ePublic[:56], []byte{ePublic[56] | 1})},
		{Name: "Ed448 half not on the curve", PK: slices.Concat(mPublic, y(2))},
	} {
		c.API = "key"
		cases = append(cases, c)
	}
	file, err := canon.Marshal(map[uint64]any{1: 1, 2: "agent", 3: [16]byte{1}, 4: [16]byte{2}, 5: 2, 6: seed, 7: id})
	return &suite2File{
		signatureFile{
			"Keys and signatures of the suite mldsa87-ed448, in the form of composite.json and composite-negative.json. A deterministic signer produces the first case.",
			map[string]keyRecord{"a": {seed, public, id[:], [2]hexBytes{component("mldsa87", mPublic), component("ed448", ePublic)}}},
			cases,
		},
		"CRETO PRIVATE KEY, NOT ENCRYPTED\n" + base64.StdEncoding.EncodeToString(file) + "\n",
	}, err
}

func fromLittle(b []byte) *big.Int {
	b = slices.Clone(b)
	slices.Reverse(b)
	return new(big.Int).SetBytes(b)
}

func toLittle(n *big.Int) []byte {
	b := n.FillBytes(make([]byte, ed448Size))
	slices.Reverse(b)
	return b
}
