package sandboxspec

import (
	"crypto/ed25519"
	"crypto/x509"
	"math"
	"strings"
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
)

var digest = "sha256:" + strings.Repeat("0a", 32)

func TestTemplateKeepsEverySetting(t *testing.T) {
	key, err := x509.MarshalPKIXPublicKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)).Public())
	if err != nil {
		t.Fatal(err)
	}
	b, err := FromAPI(&cretov1.SandboxTemplate{
		Image: "host", Digest: digest, Isolation: "vm", Warm: 3, ProvenanceBuilder: "ci", ProvenanceKey: key, VerifierKey: key,
		Resources: &cretov1.SandboxResources{CpuMillis: 1001, MemoryBytes: 100_000_001, Processes: 20, DiskBytes: 3 << 20},
	}).Body("t")
	if err != nil {
		t.Fatal(err)
	}
	want := &kind.TemplateBody{
		Name: "t", Image: "host", Digest: [32]byte([]byte(strings.Repeat("\n", 32))), Class: kind.VM, Builder: "ci", BuilderKey: key, VerifierKey: key,
		Resources: kind.Resources{CPU: 1001, Memory: 100_000_001, Processes: 20, Disk: 3 << 20},
	}
	if b.ID() != want.ID() || b.Warm != 3 {
		t.Errorf("got %+v, want %+v", b, want)
	}
}

func TestInvalidTemplates(t *testing.T) {
	for want, template := range map[string]*Template{
		"is empty":       nil,
		"digest":         {Image: "host", Digest: "sha256:0a"},
		"cpu 0.0001":     {Image: "host", Digest: digest, CPU: 0.0001},
		"cpu NaN":        {Image: "host", Digest: digest, CPU: math.NaN()},
		`memory "1G"`:    {Image: "host", Digest: digest, Memory: "1G"},
		`disk "0"`:       {Image: "host", Digest: digest, Disk: "0"},
		"isolation must": {Image: "host", Digest: digest, Isolation: "process"},
		"one PEM block":  {Image: "host", Digest: digest, VerifierKey: "key.pem"},
		"damaged":        {Image: "host", Digest: digest, VerifierKey: encodeKey([]byte{1})},
	} {
		if _, err := template.Body("t"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func FuzzParseSize(f *testing.F) {
	for _, text := range []string{"64MiB", "100MB", "0", "4294967295GiB", "9223372036854774784", "-1", "MiB"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		n, ok := ParseSize(text)
		if again, valid := ParseSize(FormatSize(n)); ok && (!valid || again != n) {
			t.Errorf("%q is %d, but %q is %d", text, n, FormatSize(n), again)
		}
	})
}
