package image

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/creto-systems/creto/sandbox/kind"
)

const testBuilder = "https://builder.test/v1"

var testKey = ed25519.NewKeyFromSeed(make([]byte, 32))

func statementOf(version string, subject v1.Hash, builder string) string {
	predicate := fmt.Sprintf(`{"builder":{"id":%q}}`, builder)
	if version == "v1" {
		predicate = `{"runDetails":` + predicate + `}`
	}
	return fmt.Sprintf(`{"_type":"https://in-toto.io/Statement/v1","subject":[{"digest":{"sha256":%q}}],"predicateType":"https://slsa.dev/provenance/%s","predicate":%s}`,
		subject.Hex, version, predicate)
}

func envelopeOf(key crypto.Signer, options crypto.SignerOpts, statement string) string {
	message := fmt.Appendf(nil, "DSSEv1 28 application/vnd.in-toto+json %d %s", len(statement), statement)
	sig := must(crypto.SignMessage(key, rand.Reader, message, options))
	return string(must(json.Marshal(map[string]any{"payloadType": "application/vnd.in-toto+json", "payload": []byte(statement), "signatures": []any{map[string]any{"sig": sig}}})))
}

func requiring(t *testing.T, ref string, key crypto.Signer) *kind.TemplateBody {
	template := templateOf(t, ref)
	template.Builder, template.BuilderKey = testBuilder, must(x509.MarshalPKIXPublicKey(key.Public()))
	return template
}

func TestSandbox21Provenance(t *testing.T) {
	img := hello("world")
	h := must(img.Digest())
	good := statementOf("v1", h, testBuilder)
	signed := func(statement string) string { return envelopeOf(testKey, crypto.Hash(0), statement) }
	p256, p384 := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)), must(ecdsa.GenerateKey(elliptic.P384(), rand.Reader))
	rsaKey := must(rsa.GenerateKey(rand.Reader, 2048))
	for name, c := range map[string]struct {
		key  crypto.Signer
		file string
		want error
	}{
		"Ed25519":       {testKey, signed(good), nil},
		"P-256":         {p256, envelopeOf(p256, crypto.SHA256, good), nil},
		"P-384":         {p384, envelopeOf(p384, crypto.SHA384, good), nil},
		"RSA":           {rsaKey, envelopeOf(rsaKey, crypto.SHA256, good), nil},
		"RSA-PSS":       {rsaKey, envelopeOf(rsaKey, &rsa.PSSOptions{Hash: crypto.SHA256}, good), nil},
		"SLSA 0.2":      {testKey, signed(statementOf("v0.2", h, testBuilder)), nil},
		"second line":   {testKey, "\ufeff" + envelopeOf(p256, crypto.SHA256, good) + "\r\n" + signed(good), nil},
		"missing":       {testKey, "", ErrNoProvenance},
		"not JSON":      {testKey, "text", ErrNoProvenance},
		"unsigned":      {testKey, good, ErrNoProvenance},
		"other type":    {testKey, signed(statementOf("v9", h, testBuilder)), ErrNoProvenance},
		"wrong key":     {p256, signed(good), ErrProvenanceKey},
		"wrong subject": {testKey, signed(statementOf("v1", must(hello("other").Digest()), testBuilder)), ErrProvenanceSubject},
		"wrong builder": {testKey, signed(statementOf("v1", h, testBuilder+"2")), ErrProvenanceBuilder},
	} {
		t.Run(name, func(t *testing.T) {
			dir, s := layoutOf(t, img), openStore(t, Limits{})
			if c.file != "" {
				check(os.WriteFile(dir+".intoto.jsonl", []byte(c.file), 0o600))
			}
			if _, err := s.Prepare(t.Context(), requiring(t, dir, c.key)); !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
			if c.want != nil && len(listing(s.images)) > 0 {
				t.Error("the refused image was unpacked")
			}
		})
	}

	attachment := func(mediaType types.MediaType, content string) v1.Image {
		return must(mutate.AppendLayers(mutate.MediaType(empty.Image, types.OCIManifestSchema1), static.NewLayer([]byte(content), mediaType)))
	}
	envelope := attachment("application/vnd.dsse.envelope.v1+json", signed(good))
	bundle := mutate.Subject(attachment("application/vnd.dev.sigstore.bundle.v0.3+json", `{"dsseEnvelope":`+signed(good)+`}`), *must(partial.Descriptor(img))).(v1.Image)
	for _, place := range []string{"cosign tag", "referrers API", "referrers tag", "layout"} {
		t.Run(place, func(t *testing.T) {
			server, host := startRegistry(t, registry.WithReferrersSupport(place == "referrers API"))
			ref, s := host+"/app", openStore(t, Limits{})
			push(ref, img)
			prepare(t, s, templateOf(t, ref))
			if _, err := s.Prepare(t.Context(), requiring(t, ref, testKey)); !errors.Is(err, ErrNoProvenance) {
				t.Fatalf("got %v for a stored image, want %v", err, ErrNoProvenance)
			}
			switch place {
			case "cosign tag":
				push(ref+":sha256-"+h.Hex+".att", envelope)
			case "layout":
				ref = layoutOf(t, img)
				check(layout.Path(ref).AppendImage(envelope, layout.WithAnnotations(map[string]string{"kind": "dev.cosignproject.cosign/atts"})))
			default:
				push(ref+"@"+must(bundle.Digest()).String(), bundle)
			}
			template := requiring(t, ref, testKey)
			prepare(t, s, template)
			if _, err := s.Prepare(t.Context(), requiring(t, ref, p256)); !errors.Is(err, ErrProvenanceKey) {
				t.Errorf("got %v for another key, want %v", err, ErrProvenanceKey)
			}
			server.Close()
			if got, want := prepare(t, s, template).Provenance, fmt.Sprintf("%x", sha256.Sum256([]byte(good))); got != want {
				t.Errorf("got statement %s without the registry, want %s", got, want)
			}
		})
	}
}

func FuzzProvenance(f *testing.F) {
	q := &requirement{hashOf([32]byte{1}), testBuilder, must(parseBuilderKey(must(x509.MarshalPKIXPublicKey(testKey.Public()))))}
	good := statementOf("v1", q.image, testBuilder)
	f.Add([]byte(envelopeOf(testKey, crypto.Hash(0), good)))
	f.Add([]byte(`{"dsseEnvelope":{"payload":"e30="}} {`))
	f.Fuzz(func(t *testing.T, data []byte) {
		if _, got, err := q.find([][]byte{data}); err == nil && got != fmt.Sprintf("%x", sha256.Sum256([]byte(good))) {
			t.Errorf("accepted statement %s, which was never signed", got)
		}
	})
}
