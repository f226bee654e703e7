package attest_test

import (
	"crypto/rand"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/golang-jwt/jwt/v5"
	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/sandbox/daemon/attest"
	"github.com/creto-systems/creto/sandbox/daemon/attest/attesttest"
	"github.com/creto-systems/creto/sandbox/kind"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newReceipt(class kind.Class) *kind.Receipt {
	r := kind.NewReceipt(nhi.Digest{1}, nhi.ID{2}, &kind.Assignment{Claim: 7, Template: "python", Class: class, Resources: kind.DefaultResources()})
	r.Instance = strings.Repeat("ab", 16)
	return r
}

func attested(t testing.TB, cfg attest.Config, class kind.Class) *kind.Receipt {
	r := newReceipt(class)
	r.Evidence = must(must(attest.NewTrustee(cfg)).Collect(t.Context(), r))
	return r
}

func cpu(submods map[string]any) map[string]any { return submods["cpu0"].(map[string]any) }

func annotated(submods map[string]any) map[string]any {
	return cpu(submods)["ear.veraison.annotated-evidence"].(map[string]any)
}

func TestSandbox24SampleEvidenceMapsToClaims(t *testing.T) {
	s := attesttest.Start(t, nil)
	r := attested(t, attest.Config{Service: s.URL + "/", TEE: "sample", Policy: "nodes"}, kind.VM)
	got, err := r.Attestation(&kind.TemplateBody{Class: kind.VM, VerifierKey: s.Key})
	want := &kind.Attestation{TEE: "sample", Verifier: "mock 1", Policy: "nodes", Trust: map[string]int{"configuration": 2, "executables": 3, "hardware": 2}}
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		t.Fatalf("got error %v and difference %s", err, diff)
	}
}

func TestSandbox24EvidenceIsRefused(t *testing.T) {
	resign := func(method jwt.SigningMethod, key func(*kind.TemplateBody) any) func(*kind.Receipt, *kind.TemplateBody) {
		return func(r *kind.Receipt, template *kind.TemplateBody) {
			claims := jwt.MapClaims{}
			if _, _, err := jwt.NewParser().ParseUnverified(r.Evidence.Token, claims); err != nil {
				t.Fatal(err)
			}
			r.Evidence.Token = must(jwt.NewWithClaims(method, claims).SignedString(key(template)))
		}
	}
	for name, c := range map[string]struct {
		tee    string
		class  kind.Class // of the receipt
		token  func(submods map[string]any)
		change func(*kind.Receipt, *kind.TemplateBody)
		want   error
	}{
		"confidential VM":         {tee: "snp", class: kind.Confidential},
		"sample as confidential":  {class: kind.Confidential, want: kind.ErrEvidenceHardware},
		"TPM as confidential":     {tee: "tpm", class: kind.Confidential, want: kind.ErrEvidenceHardware},
		"confidential template":   {change: func(_ *kind.Receipt, t *kind.TemplateBody) { t.Class = kind.Confidential }, want: kind.ErrEvidenceHardware},
		"changed receipt":         {change: func(r *kind.Receipt, _ *kind.TemplateBody) { r.Instance = strings.Repeat("cd", 16) }, want: kind.ErrEvidenceNonce},
		"another sandbox":         {change: func(r *kind.Receipt, _ *kind.TemplateBody) { r.Claim++ }, want: kind.ErrEvidenceReplayed},
		"another verifier":        {change: func(_ *kind.Receipt, b *kind.TemplateBody) { b.VerifierKey = attesttest.Start(t, nil).Key }, want: kind.ErrEvidenceKey},
		"unreadable verifier key": {change: func(_ *kind.Receipt, t *kind.TemplateBody) { t.VerifierKey = []byte("x") }, want: kind.ErrEvidenceKey},
		"no verifier key":         {change: func(_ *kind.Receipt, t *kind.TemplateBody) { t.VerifierKey = nil }, want: kind.ErrEvidenceKind},
		"not a token":             {change: func(r *kind.Receipt, _ *kind.TemplateBody) { r.Evidence.Token = "a.b" }, want: kind.ErrEvidenceMalformed},
		"unsigned":                {change: resign(jwt.SigningMethodNone, func(*kind.TemplateBody) any { return jwt.UnsafeAllowNoneSignatureType }), want: kind.ErrEvidenceKey},
		"HMAC of the public key":  {change: resign(jwt.SigningMethodHS256, func(t *kind.TemplateBody) any { return t.VerifierKey }), want: kind.ErrEvidenceKey},
		"warning":                 {token: func(m map[string]any) { cpu(m)["ear.status"] = "warning" }, want: kind.ErrEvidenceStatus},
		"failed device":           {token: func(m map[string]any) { m["gpu0"] = map[string]any{"ear.status": "contraindicated"} }, want: kind.ErrEvidenceStatus},
		"no appraisal":            {token: func(m map[string]any) { clear(m) }, want: kind.ErrEvidenceMalformed},
		"two platforms":           {token: func(m map[string]any) { annotated(m)["tdx"] = 1 }, want: kind.ErrEvidenceMalformed},
		"no runtime data":         {token: func(m map[string]any) { annotated(m)["runtime_data_claims"] = nil }, want: kind.ErrEvidenceReplayed},
		"software": {
			change: func(r *kind.Receipt, _ *kind.TemplateBody) {
				r.Evidence = must(attest.Software{}.Collect(t.Context(), r))
			},
			want: kind.ErrEvidenceKind,
		},
		"software as confidential": {
			class: kind.Confidential, want: kind.ErrEvidenceHardware,
			change: func(r *kind.Receipt, t *kind.TemplateBody) {
				r.Evidence, t.VerifierKey = kind.Evidence{Kind: kind.EvidenceSoftware}, nil
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := attesttest.Start(t, c.token)
			cfg := attest.Config{Service: s.URL, TEE: "sample"}
			if c.tee != "" {
				cfg.TEE, cfg.Agent = c.tee, s.URL
			}
			r, template := attested(t, cfg, max(c.class, kind.VM)), &kind.TemplateBody{Class: kind.VM, VerifierKey: s.Key}
			if c.change != nil {
				c.change(r, template)
			}
			if err := r.Satisfies(template); !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
		})
	}
}

func TestLargestTokenFitsInAnEvent(t *testing.T) {
	key := must(nhi.GenerateKey(rand.Reader))
	r := newReceipt(kind.VM)
	for range kind.MaxSecrets {
		r.Secrets = append(r.Secrets, strings.Repeat("s", 64))
	}
	r.Evidence = kind.Evidence{Kind: kind.EvidenceEAR, Token: strings.Repeat("t", kind.MaxToken)}
	body := must(must(r.Sign(t.Context(), key)).Encode())
	if len(body) > nhi.MaxPayloadBytes-1024 {
		t.Errorf("got a body of %d bytes, want room for the rest of the event", len(body))
	}
	if diff := cmp.Diff(r, must(must(kind.DecodeBindBody(body)).Open(t.Context(), key.Public()))); diff != "" {
		t.Error(diff)
	}
}

func TestServiceFailures(t *testing.T) {
	for want, handler := range map[string]http.HandlerFunc{
		`500: "no such policy\n"`: func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "no such policy", 500) },
		"larger than 32 KiB":      func(w http.ResponseWriter, _ *http.Request) { w.Write(make([]byte, kind.MaxToken+1)) },
		"status 307": func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, "/other", http.StatusTemporaryRedirect)
		},
	} {
		server := httptest.NewServer(handler)
		_, err := must(attest.NewTrustee(attest.Config{Service: server.URL, TEE: "sample"})).Collect(t.Context(), newReceipt(kind.VM))
		if server.Close(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestInvalidConfig(t *testing.T) {
	for want, cfg := range map[string]attest.Config{
		"attestation.service": {Service: "trustee.test:8080", TEE: "sample"},
		"attestation.tee":     {Service: "https://trustee.test"},
		"attestation.agent":   {Service: "https://trustee.test", TEE: "snp"},
		"attestation.ca_file": {Service: "https://trustee.test", TEE: "sample", CAFile: "attest.go"},
	} {
		if _, err := attest.NewTrustee(cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error about %s", err, want)
		}
	}
}

func FuzzAttestation(f *testing.F) {
	s := attesttest.Start(f, nil)
	f.Add(attested(f, attest.Config{Service: s.URL, TEE: "sample"}, kind.Confidential).Evidence.Token)
	f.Add("e30.e30.")
	f.Fuzz(func(t *testing.T, token string) {
		r := newReceipt(kind.Confidential)
		r.Evidence = kind.Evidence{Kind: kind.EvidenceEAR, Token: token}
		if r.Satisfies(&kind.TemplateBody{VerifierKey: s.Key}) == nil {
			t.Error("a token without hardware evidence satisfied the class confidential")
		}
	})
}
