// Package webauthn verifies passkey assertions as a pure function of their bytes, so that every
// replica and every offline verifier reaches the same result. It parses no ASN.1 keys.
// Registration ceremonies belong to the console.
package webauthn

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"math/big"
	"strings"
)

// Algorithm is a COSE signature algorithm.
type Algorithm int64

// The supported algorithms.
const (
	ES256 Algorithm = -7   // the key is an uncompressed P-256 point
	EdDSA Algorithm = -8   // the key is 32 bytes of Ed25519
	RS256 Algorithm = -257 // the key is a modulus of 2048 to 4096 bits; the exponent is 65537
)

// Error is the check that an assertion or credential failed. The values are stored in the log.
type Error string

// The checks.
const (
	ErrKey        Error = "passkey_key"        // the credential is malformed or unsupported
	ErrMalformed  Error = "passkey_malformed"  // not the result of navigator.credentials.get
	ErrChallenge  Error = "passkey_challenge"  // signed for something else
	ErrOrigin     Error = "passkey_origin"     // signed on another site, or inside a frame
	ErrUnverified Error = "passkey_unverified" // the authenticator did not verify the user
	ErrSignature  Error = "passkey_signature"
)

func (e Error) Error() string { return string(e) }

const (
	maxCredentialID = 1023
	maxOrigin       = 256
	flagsOffset     = sha256.Size
	minAuthData     = flagsOffset + 1 + 4
	presentVerified = 0x01 | 0x04
)

// Credential is an enrolled passkey.
type Credential struct {
	ID        []byte    `cbor:"1,keyasint"`
	Algorithm Algorithm `cbor:"2,keyasint"`
	PublicKey []byte    `cbor:"3,keyasint"`
	// Origin is the console's origin. Its host is the relying party ID. It must be https, except
	// for http://localhost, which matches any port.
	Origin string `cbor:"4,keyasint"`
}

// Assertion is an authenticator's response, exactly as the browser returned it.
type Assertion struct {
	CredentialID      []byte `cbor:"1,keyasint"`
	AuthenticatorData []byte `cbor:"2,keyasint"`
	ClientData        []byte `cbor:"3,keyasint"`
	Signature         []byte `cbor:"4,keyasint"`
}

// Check returns ErrKey unless the credential can verify assertions.
func (c *Credential) Check() error {
	if len(c.ID) == 0 || len(c.ID) > maxCredentialID || host(c.Origin) == "" || c.verifier() == nil {
		return ErrKey
	}
	return nil
}

// Verify checks that the credential's owner was verified and signed the challenge on the
// credential's origin. The client data must have the standard's fixed form. Errors are of type Error.
func (c *Credential) Verify(challenge []byte, a *Assertion) error {
	return c.verify(challenge, a, false)
}

// VerifyAnyForm is Verify, but also accepts client data that is other valid JSON, as some password
// managers and Android clients send. Offline verifiers use it.
func (c *Credential) VerifyAnyForm(challenge []byte, a *Assertion) error {
	return c.verify(challenge, a, true)
}

func (c *Credential) verify(challenge []byte, a *Assertion, anyForm bool) error {
	if err := c.Check(); err != nil {
		return err
	}
	if len(a.AuthenticatorData) < minAuthData || !bytes.Equal(a.CredentialID, c.ID) {
		return ErrMalformed
	}
	err := c.checkClientData(string(a.ClientData), challenge)
	if err != nil && anyForm {
		err = c.checkClientJSON(string(a.ClientData), challenge)
	}
	if err != nil {
		return err
	}
	if party := sha256.Sum256([]byte(host(c.Origin))); !bytes.HasPrefix(a.AuthenticatorData, party[:]) {
		return ErrOrigin
	}
	if a.AuthenticatorData[flagsOffset]&presentVerified != presentVerified {
		return ErrUnverified
	}
	client := sha256.Sum256(a.ClientData)
	if !c.verifier()(append(bytes.Clone(a.AuthenticatorData), client[:]...), a.Signature) {
		return ErrSignature
	}
	return nil
}

// checkClientData follows the limited verification algorithm of WebAuthn Level 3, section 5.8.1.2,
// which relies on the fixed order of the first members. Safari can omit crossOrigin.
func (c *Credential) checkClientData(data string, challenge []byte) error {
	rest, ok := strings.CutPrefix(data, `{"type":"webauthn.get","challenge":"`)
	if !ok {
		return ErrMalformed
	}
	signed, rest, ok := strings.Cut(rest, `","origin":"`)
	if !ok {
		return ErrMalformed
	}
	if signed != base64.RawURLEncoding.EncodeToString(challenge) {
		return ErrChallenge
	}
	origin, rest, ok := strings.Cut(rest, `"`)
	if !ok || !strings.HasSuffix(rest, "}") {
		return ErrMalformed
	}
	if !c.matchesOrigin(origin) {
		return ErrOrigin
	}
	if rest != "}" && !strings.HasPrefix(rest, `,"crossOrigin":false`) {
		return ErrOrigin
	}
	return nil
}

func (c *Credential) matchesOrigin(origin string) bool {
	return origin == c.Origin || host(origin) == "localhost" && host(c.Origin) == "localhost"
}

// host returns the host of an origin that can use passkeys, or "".
func host(origin string) string {
	scheme, address, _ := strings.Cut(origin, "://")
	name, port, _ := strings.Cut(address, ":")
	secure := scheme == "https" || scheme == "http" && name == "localhost"
	if !secure || len(origin) > maxOrigin || strings.Trim(port, "0123456789") != "" ||
		strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789.-") != "" {
		return ""
	}
	return name
}

// verifier returns the credential's signature check, or nil if the key is invalid.
func (c *Credential) verifier() func(message, signature []byte) bool {
	switch n := len(c.PublicKey); {
	case c.Algorithm == ES256:
		key, err := ecdsa.ParseUncompressedPublicKey(elliptic.P256(), c.PublicKey)
		if err != nil {
			return nil
		}
		return func(message, signature []byte) bool {
			digest := sha256.Sum256(message)
			return ecdsa.VerifyASN1(key, digest[:], signature)
		}
	case c.Algorithm == EdDSA && n == ed25519.PublicKeySize:
		return func(message, signature []byte) bool { return ed25519.Verify(c.PublicKey, message, signature) }
	case c.Algorithm == RS256 && n >= 256 && n <= 512 && c.PublicKey[0] >= 0x80:
		return func(message, signature []byte) bool {
			key, digest := &rsa.PublicKey{N: new(big.Int).SetBytes(c.PublicKey), E: 65537}, sha256.Sum256(message)
			return rsa.VerifyPKCS1v15(key, crypto.SHA256, digest[:], signature) == nil
		}
	}
	return nil
}
