package webauthn_test

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi/webauthn"
	"github.com/creto-systems/creto/nhi/webauthn/webauthntest"
)

const origin = "https://creto.example"

var challenge = []byte("0123456789abcdef")

func TestAlgorithms(t *testing.T) {
	p256, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	point, err := p256.PublicKey.Bytes()
	if err != nil {
		t.Fatal(err)
	}
	rsaKey, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		algorithm webauthn.Algorithm
		public    []byte
		signer    crypto.Signer
	}{{webauthn.ES256, point, p256}, {webauthn.RS256, rsaKey.N.Bytes(), rsaKey}} {
		p := webauthntest.New("key", origin)
		a, credential := p.Sign(challenge), p.Credential
		credential.Algorithm, credential.PublicKey = c.algorithm, c.public
		if err := credential.Verify(challenge, &a); err != webauthn.ErrSignature {
			t.Errorf("algorithm %d with another key's signature: got %v", c.algorithm, err)
		}
		client := sha256.Sum256(a.ClientData)
		digest := sha256.Sum256(slices.Concat(a.AuthenticatorData, client[:]))
		if a.Signature, err = c.signer.Sign(rand.Reader, digest[:], crypto.SHA256); err != nil {
			t.Fatal(err)
		}
		if err := credential.Verify(challenge, &a); err != nil {
			t.Errorf("algorithm %d: %v", c.algorithm, err)
		}
	}
}

func TestOrigins(t *testing.T) {
	for _, c := range []struct {
		enrolled, used string
		want           error
	}{
		{origin, origin, nil},
		{"http://localhost:7404", "http://localhost:7414", nil},
		{origin, origin + ":8443", webauthn.ErrOrigin},
		{origin, "https://sub.creto.example", webauthn.ErrOrigin},
		{origin, "http://creto.example", webauthn.ErrOrigin},
		{"http://localhost", "http://localhost.example", webauthn.ErrOrigin},
		{"http://creto.example", "http://creto.example", webauthn.ErrKey},
		{origin + "/console", origin + "/console", webauthn.ErrKey},
	} {
		p := webauthntest.New("key", c.enrolled)
		p.Origin = c.used
		if err := p.Credential.Verify(challenge, new(p.Sign(challenge))); err != c.want {
			t.Errorf("enrolled on %s and used on %s: got %v, want %v", c.enrolled, c.used, err, c.want)
		}
	}
}

// The client data is checked before the signature, so ErrSignature means that it was accepted.
func TestClientData(t *testing.T) {
	for _, c := range []struct {
		old, replacement string
		want             error
	}{
		{`,"crossOrigin":false`, ``, webauthn.ErrSignature},
		{`false}`, `false,"other_keys_can_be_added_here":"x"}`, webauthn.ErrSignature},
		{`false`, `true`, webauthn.ErrOrigin},
		{`,"crossOrigin"`, `,"a":1,"crossOrigin"`, webauthn.ErrOrigin},
		{`webauthn.get`, `webauthn.create`, webauthn.ErrMalformed},
		{`}`, ``, webauthn.ErrMalformed},
	} {
		p := webauthntest.New("key", origin)
		a := p.Sign(challenge)
		a.ClientData = []byte(strings.Replace(string(a.ClientData), c.old, c.replacement, 1))
		if err := p.Credential.Verify(challenge, &a); err != c.want {
			t.Errorf("%s: got %v, want %v", a.ClientData, err, c.want)
		}
	}
}

func FuzzVerify(f *testing.F) {
	p := webauthntest.New("key", origin)
	valid := p.Sign(challenge)
	f.Add(valid.AuthenticatorData, valid.ClientData, valid.Signature)
	f.Fuzz(func(t *testing.T, authenticator, client, signature []byte) {
		err := p.Credential.Verify(challenge, &webauthn.Assertion{CredentialID: valid.CredentialID, AuthenticatorData: authenticator, ClientData: client, Signature: signature})
		same := bytes.Equal(authenticator, valid.AuthenticatorData) && bytes.Equal(client, valid.ClientData) && bytes.Equal(signature, valid.Signature)
		if (err == nil) != same {
			t.Errorf("got %v for an assertion that is unchanged: %t", err, same)
		}
	})
}
