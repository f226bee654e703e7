package image

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/secure-systems-lab/go-securesystemslib/dsse"

	"github.com/creto-systems/creto/internal/textfile"
)

// Reasons for which the provenance of an image is refused.
var (
	ErrNoProvenance      = errors.New("no SLSA provenance")
	ErrProvenanceKey     = errors.New("provenance is not signed with the template's builder key")
	ErrProvenanceSubject = errors.New("provenance is for another image")
	ErrProvenanceBuilder = errors.New("provenance names another builder")
)

const (
	provenanceSuffix = ".intoto.jsonl"
	maxAttestations  = 64
	maxSignatures    = 16 // in one envelope
)

// attachedEnvelopes returns the layers of the manifests that are DSSE envelopes or Sigstore bundles.
func attachedEnvelopes(ctx context.Context, src source, manifests []v1.Descriptor) ([][]byte, error) {
	tooMany := fmt.Errorf("%w: it has more than %d attachments", ErrTooLarge, maxAttestations)
	if len(manifests) > maxAttestations {
		return nil, tooMany
	}
	var found [][]byte
	for _, d := range manifests {
		m, err := readManifest(ctx, src, d.Digest)
		if errors.Is(err, ErrNotFound) || errors.Is(err, ErrCorrupt) {
			continue // an unrelated attachment must not hide the provenance
		} else if err != nil {
			return nil, err
		}
		for _, layer := range m.Layers {
			t := string(layer.MediaType)
			envelope := t == "application/vnd.dsse.envelope.v1+json" || strings.HasSuffix(t, "+dsse") || strings.HasPrefix(t, "application/vnd.dev.sigstore.bundle")
			if !envelope || layer.Size > maxDocument { // SBOMs can be larger
				continue
			}
			if len(found) == maxAttestations {
				return nil, tooMany
			}
			data, err := readVerified(ctx, src.blob, layer.Digest)
			if err != nil {
				return nil, fmt.Errorf("attestation: %w", err)
			}
			found = append(found, data)
		}
	}
	return found, nil
}

// CheckBuilderKey reports whether provenance can be verified with a PKIX public key.
func CheckBuilderKey(der []byte) error {
	_, err := parseBuilderKey(der)
	return err
}

// parseBuilderKey returns a function that verifies a signature. DSSE does not name the algorithm,
// so it accepts those that cosign and in-toto use with each type of key.
func parseBuilderKey(der []byte) (func(message, sig []byte) bool, error) {
	key, _ := x509.ParsePKIXPublicKey(der)
	switch key := key.(type) {
	case ed25519.PublicKey:
		return func(message, sig []byte) bool { return ed25519.Verify(key, message, sig) }, nil
	case *ecdsa.PublicKey:
		return func(message, sig []byte) bool {
			a, b, c := sha256.Sum256(message), sha512.Sum384(message), sha512.Sum512(message)
			return ecdsa.VerifyASN1(key, a[:], sig) || ecdsa.VerifyASN1(key, b[:], sig) || ecdsa.VerifyASN1(key, c[:], sig)
		}, nil
	case *rsa.PublicKey:
		if key.N.BitLen() >= 2048 {
			return func(message, sig []byte) bool {
				sum := sha256.Sum256(message)
				return rsa.VerifyPKCS1v15(key, crypto.SHA256, sum[:], sig) == nil || rsa.VerifyPSS(key, crypto.SHA256, sum[:], sig, nil) == nil
			}, nil
		}
	}
	return nil, errors.New("the builder key must be an Ed25519, ECDSA or RSA (2048 bits or more) public key")
}

// requirement is the provenance that a template asks for.
type requirement struct {
	image   v1.Hash
	builder string
	verify  func(message, sig []byte) bool
}

// find returns the first document with an envelope that meets the requirement, and the SHA-256 of
// that envelope's statement. Otherwise, it reports the envelope that passed the most checks.
func (q *requirement) find(documents [][]byte) (document []byte, statement string, err error) {
	order := []error{ErrNoProvenance, ErrProvenanceKey, ErrProvenanceSubject, ErrProvenanceBuilder}
	rank := func(err error) int { return slices.IndexFunc(order, func(e error) bool { return errors.Is(err, e) }) }
	closest := fmt.Errorf("%w for %s; attach it with `cosign attest`, or put it beside a local image as IMAGE%s", ErrNoProvenance, q.image, provenanceSuffix)
	for _, document := range documents {
		text, err := textfile.Decode("", document)
		if err != nil {
			if rank(closest) == 0 {
				closest = fmt.Errorf("%w: an attestation cannot be read: %w", ErrNoProvenance, err)
			}
			continue
		}
		values := json.NewDecoder(bytes.NewReader(text))
		for values.More() {
			var value struct {
				dsse.Envelope
				InBundle *dsse.Envelope `json:"dsseEnvelope"`
			}
			if values.Decode(&value) != nil {
				if rank(closest) == 0 {
					closest = fmt.Errorf("%w: an attestation is not a DSSE envelope or a Sigstore bundle in JSON", ErrNoProvenance)
				}
				break
			}
			if value.InBundle != nil {
				value.Envelope = *value.InBundle
			}
			statement, err := q.check(&value.Envelope)
			if err == nil {
				return document, statement, nil
			} else if rank(err) > rank(closest) {
				closest = err
			}
		}
	}
	return nil, "", closest
}

func (q *requirement) check(e *dsse.Envelope) (statement string, err error) {
	type subject struct{ Digest map[string]string }
	type withBuilder struct{ Builder struct{ ID string } }
	var s struct {
		Type          string `json:"_type"`
		Subject       []subject
		PredicateType string
		Predicate     struct {
			withBuilder
			RunDetails withBuilder
		}
	}
	payload, err := e.DecodeB64Payload()
	if err != nil || e.PayloadType != "application/vnd.in-toto+json" || json.Unmarshal(payload, &s) != nil ||
		s.Type != "https://in-toto.io/Statement/v1" && s.Type != "https://in-toto.io/Statement/v0.1" {
		return "", ErrNoProvenance
	}
	var builder string
	switch s.PredicateType {
	case "https://slsa.dev/provenance/v1":
		builder = s.Predicate.RunDetails.Builder.ID
	case "https://slsa.dev/provenance/v0.2":
		builder = s.Predicate.Builder.ID
	default:
		return "", ErrNoProvenance
	}
	message := dsse.PAE(e.PayloadType, payload)
	signed := func(s dsse.Signature) bool {
		sig, err := base64.StdEncoding.DecodeString(s.Sig)
		if err != nil {
			sig, err = base64.URLEncoding.DecodeString(s.Sig)
		}
		return err == nil && q.verify(message, sig)
	}
	switch {
	case !slices.ContainsFunc(e.Signatures[:min(len(e.Signatures), maxSignatures)], signed):
		return "", ErrProvenanceKey
	case !slices.ContainsFunc(s.Subject, func(s subject) bool { return s.Digest["sha256"] == q.image.Hex }):
		return "", fmt.Errorf("%w: no subject has the digest %s", ErrProvenanceSubject, q.image)
	case builder != q.builder:
		return "", fmt.Errorf("%w: got %.200q, want %q", ErrProvenanceBuilder, builder, q.builder)
	}
	sum := sha256.Sum256(payload)
	return hex.EncodeToString(sum[:]), nil
}
