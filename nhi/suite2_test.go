//go:build !fips

package nhi

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"
)

func TestSuite2DraftVectors(t *testing.T) {
	var f lampsFile
	readConformance(t, "lamps_composite_mldsa87_ed448.json", &f)
	v := f.Tests[0]
	key, err := SuiteMLDSA87Ed448.NewPrivateKey(v.SK)
	if err != nil {
		t.Fatal(err)
	}
	pk := key.Public()
	if !bytes.Equal(pk.Bytes(), v.PK) {
		t.Error("the seed gives another public key than the draft's")
	}
	for ctx, sig := range map[string][]byte{"": v.S, string(f.Ctx): v.SWithContext} {
		if err := pk.verify(ctx, pk.prehash(f.M), sig); err != nil {
			t.Errorf("context %q: %v", ctx, err)
		}
	}
}

func TestSuite2Vectors(t *testing.T) {
	var f vectorFile
	readVectors(t, "composite-suite2.json", &f)
	want := f.Keys["a"]
	key, err := SuiteMLDSA87Ed448.NewPrivateKey(want.Seed)
	if err != nil {
		t.Fatal(err)
	}
	id, parts := key.Public().ID(), key.Public().ComponentIDs()
	if !bytes.Equal(id[:], want.KeyID) || !bytes.Equal(parts[0][:], want.ComponentIDs[0]) || !bytes.Equal(parts[1][:], want.ComponentIDs[1]) {
		t.Error("got another key ID or component ID")
	}
	first := f.Cases[0]
	if sig, err := key.Sign(Context(first.Ctx), first.Msg); err != nil || !bytes.Equal(sig, first.Sig) {
		t.Errorf("the signer produces other bytes: %v", err)
	}
	for _, c := range f.Cases {
		err := key.Public().Verify(Context(c.Ctx), c.Msg, c.Sig)
		if c.API == "key" {
			_, err = ParsePublicKey(SuiteMLDSA87Ed448, c.PK)
		}
		if (err == nil) != c.Valid {
			t.Errorf("%s: got %v, want valid %t", c.Name, err, c.Valid)
		}
	}
}

// The key check relies on how circl multiplies, so it runs on many keys.
func TestSuite2AcceptsGeneratedKeys(t *testing.T) {
	random := rand.NewChaCha8([32]byte{})
	for range 100 {
		if _, err := SuiteMLDSA87Ed448.GenerateKey(random); err != nil {
			t.Fatal(err)
		}
	}
}

func TestEnvelopeLimitsOfASuite(t *testing.T) {
	for _, s := range Suites() {
		e := &Envelope{Payloads: [][]byte{{1}}, Signature: make([]byte, s.SignatureSize())}
		raw, err := e.Encode()
		if err != nil {
			t.Fatal(err)
		}
		for _, newest := range Suites() {
			if _, err := DecodeEnvelopeUpTo(raw, newest); errors.Is(err, ErrBadSignature) != (s > newest) {
				t.Errorf("signature of %s, up to %s: got %v", s, newest, err)
			}
		}
	}
	if _, err := DecodeEnvelopeUpTo(make([]byte, MaxEnvelopeBytes+1), SuiteMLDSA65Ed25519); !errors.Is(err, ErrTooLarge) {
		t.Errorf("got %v, want %v", err, ErrTooLarge)
	}
}

func FuzzParseSuite2Key(f *testing.F) {
	key, err := SuiteMLDSA87Ed448.GenerateKey(rand.NewChaCha8([32]byte{}))
	if err != nil {
		f.Fatal(err)
	}
	sig, err := key.Sign(CtxEvent, nil)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(key.Public().Bytes(), sig)
	f.Fuzz(func(t *testing.T, public, signature []byte) {
		pk, err := ParsePublicKey(SuiteMLDSA87Ed448, public)
		if err == nil && pk.Verify(CtxEvent, nil, signature) == nil && (pk.ID() != key.Public().ID() || !bytes.Equal(signature, sig)) {
			t.Error("a changed key or signature verifies")
		}
	})
}

func BenchmarkSuites(b *testing.B) {
	for _, s := range Suites() {
		key, err := s.GenerateKey(rand.NewChaCha8([32]byte{}))
		if err != nil {
			b.Fatal(err)
		}
		sig, err := key.Sign(CtxEvent, nil)
		if err != nil {
			b.Fatal(err)
		}
		b.Run(s.String()+"/verify", func(b *testing.B) {
			for b.Loop() {
				if err := key.Public().Verify(CtxEvent, nil, sig); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
