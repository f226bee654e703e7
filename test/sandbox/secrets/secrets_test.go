//go:build linux

package secrets

import (
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/evidence"
	"github.com/creto-systems/creto/sandbox/daemon/attest/attesttest"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/docs"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/sandbox/sandboxtest"
)

func TestMain(m *testing.M) { sandboxtest.Main(m) }

var must = expect.NoError

// The guide permits egress, so it runs in this package's network namespace and not in test/docs.
func TestSecretsGuide(t *testing.T) {
	lane.System(t)
	out := sandboxtest.RunScript(t, t.TempDir(), docs.GuideScript(t, "../../../docs/guides/sandbox-secrets.md", "sh"))
	if !strings.Contains(out, "\nhunter2\n") {
		t.Fatalf("the output lacks the secret that was delivered in memory:\n%s", out)
	}
}

func TestSandbox24NodeAttestsWithSampleEvidence(t *testing.T) {
	lane.System(t)
	trustee := attesttest.Start(t, nil)
	c := sandboxtest.Start(t, sandboxtest.Options{
		Config: fmt.Sprintf("attestation: {service: %q, tee: sample}\nsecrets: {items: {brief: {file: value, delivery: memory, ttl: 1s}}}\n", trustee.URL),
		Files:  map[string]string{"value": "secret", "verifier.pem": string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: trustee.Key}))},
	})
	c.Permit(t, `@id("secrets") permit (principal, action == Action::"secret.use", resource);`)
	c.Run(t, "sandbox", "template", "set", "attested", "--image", "host", "--verifier-key", "verifier.pem")
	agent := c.Agent(t)
	s := agent.Create(t, creto.SandboxOptions{Template: "attested", Secrets: []string{"brief"}})
	sandboxtest.Eventually(t, func() error {
		if left := sandboxtest.Shell(t, s, `cat "$BRIEF_FILE"`); left != "" {
			return fmt.Errorf("got %q after the secret's ttl, want an empty file", left)
		}
		return nil
	})
	_, err := s.Kill(t.Context())
	must(t, err)

	id := fmt.Sprint(s.ID())
	must(t, os.WriteFile(filepath.Join(c.Dir, "agent.token"), []byte(agent.Token), 0o600))
	shown, err := c.Command(t.Context(), "sandbox", "show", id, "--token-file", "agent.token").CombinedOutput()
	if err != nil || !strings.Contains(string(shown), "receipt verified") {
		t.Errorf("got %v, %s, want a verified receipt", err, shown)
	}
	if _, _, err := evidence.CheckReceipt(t.Context(), agent.Client, c.Tenant(), c.Info(t, s.ID())); err != nil {
		t.Errorf("with only the agent's token: %v", err)
	}
	c.Run(t, "sandbox", "evidence", id, "--token-file", "agent.token", "--out", "evidence")
	c.Run(t, "ledger", "trust", "--out", "evidence-trust.txt")
	got := c.Run(t, "verify", "evidence", "--trust", "evidence-trust.txt")
	for _, want := range []string{"PASS", "(killed)", "EAR of the sample TEE", "allowed secret.use brief"} {
		if !strings.Contains(got, want) {
			t.Errorf("got %s, want %q", got, want)
		}
	}

	c.Run(t, "audit", "population", "sandboxes", "--out", "population")
	c.Run(t, "audit", "sample", "population", "--size", "1", "--seed", "s", "--out", "sample")
	c.Run(t, "audit", "pack", "--framework", "fedramp", "--out", "pack")
	if got := c.Run(t, "verify", "sample", "pack", "--trust", "evidence-trust.txt"); !strings.Contains(got, "sandbox files: 1") {
		t.Errorf("got %s, want a sample with the sandbox's evidence", got)
	}
	if rows, err := os.ReadFile(filepath.Join(c.Dir, "pack/entries/egress-allowed.csv")); err != nil || !strings.Contains(string(rows), "secret.use") {
		t.Errorf("got %v, %s, want the use of the secret in the pack", err, rows)
	}
}
