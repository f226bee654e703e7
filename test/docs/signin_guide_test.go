//go:build unix

package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/idp"
	"github.com/creto-systems/creto/test/internal/kube"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/ports"
)

const (
	signInGuide = "docs/guides/sign-in.md"
	manualPage  = "docs/operations/manual-deployment.md" // its sh fences prepare the guide's cluster
)

// claudeStandIn makes one call with the settings that Claude Code reads. test/clients runs the real one.
const claudeStandIn = `#!/bin/sh
curl -sS --fail-with-body "$ANTHROPIC_BASE_URL/v1/messages" -H "Authorization: Bearer $ANTHROPIC_AUTH_TOKEN" \
  -H 'anthropic-version: 2023-06-01' -H 'content-type: application/json' \
  -d '{"model": "small", "max_tokens": 16, "messages": [{"role": "user", "content": "Say hello."}]}' || exit 1
`

const signInPrices = `echo '{"small": {"litellm_provider": "anthropic", "mode": "chat",
  "input_cost_per_token": 1e-06, "output_cost_per_token": 5e-06}}' >prices.json
`

// TestSignInGuide runs the guide with a real OpenID Connect provider and a real kube-apiserver.
func TestSignInGuide(t *testing.T) {
	lane.System(t)
	for _, program := range []string{"curl", "jq"} {
		lane.Program(t, program)
	}
	people, cluster := idp.Start(t), kube.StartPublic(t)
	people.SetUser("ada", "engineering")
	upstream, err := provider.Start(provider.Options{Key: "provider-key"})
	if err != nil {
		t.Fatal(err)
	}
	defer upstream.Close()
	programs := t.TempDir()
	if err := os.WriteFile(filepath.Join(programs, "claude"), []byte(claudeStandIn), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(kube.Program(t, "kubectl"), filepath.Join(programs, "kubectl")); err != nil {
		t.Fatal(err)
	}
	project, err := filepath.Abs(root)
	if err != nil {
		t.Fatal(err)
	}
	python := filepath.Join(project, "bin/clients/sdk/bin/python")
	if _, err := os.Stat(python); err != nil {
		lane.Missing(t, "the Python SDK's dependencies are not installed; run make python-env")
	}
	var settings strings.Builder
	for _, variable := range append(people.Env("ada"),
		"UPSTREAM_URL="+upstream.URL, "UPSTREAM_KEY=provider-key",
		"ISSUER="+people.Issuer, "CLIENT_ID="+idp.ClientID, "CLIENT_SECRET="+idp.ClientSecret,
		"KUBE_ISSUER="+cluster.Issuer, "KUBECONFIG="+cluster.Kubeconfig, "SSL_CERT_FILE="+cluster.CAFile, fmt.Sprint("PORT=", ports.Block(t)),
		"PYTHON="+python, "PYTHONPATH="+filepath.Join(project, "sdk/python"),
	) {
		fmt.Fprintf(&settings, "export %q\n", variable)
	}

	// The test does what the guide leaves to the provider's administrator, and adds the Python verifier.
	script := FencedScript(read(t, manualPage)+read(t, signInGuide), "sh")
	script = strings.Replace(script, "scopes: [profile, email]", "scopes: [profile, email, groups]", 1) // as for Okta
	for after, command := range map[string]string{
		"| tee redirect-uri.txt\n": `"$BROWSER" redirect "$(cat redirect-uri.txt)"`,
		"--out call.creto-call\n":  `use admin creto ledger proof "$CALL" --out call.creto-proof`,
	} {
		if !strings.Contains(script, after) {
			t.Fatalf("the guide lacks %q", after)
		}
		script = strings.Replace(script, after, after+command+"\n", 1)
	}
	script += `test -z "$(find . "$HOME" -name 'authority*')"
for verifier in "creto verify" "$PYTHON -m creto_verify"; do
  $verifier call.creto-proof --trust trust.txt | grep 'root of the chain'
done
`
	out, err := runScript(t, settings.String()+signInPrices+script, programs+":"+binaryDir(t)+":"+os.Getenv("PATH"))
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	signedIn := ` signed in at ` + regexp.QuoteMeta(people.Issuer) + ` with a browser, as stated by node \w+`
	for pattern, want := range map[string]int{
		`(?m)^ *root +` + signedIn[1:]:      1,
		`root of the chain: \w+` + signedIn: 2,
		`"message":".*suspended`:            1,
		`creto: .*no binding`:               1,
	} {
		if got := len(regexp.MustCompile(pattern).FindAllString(out, -1)); got != want {
			t.Errorf("got %d matches of %s, want %d:\n%s", got, pattern, want, out)
		}
	}
	if got := len(upstream.Bill().Calls); got != 2 {
		t.Errorf("the provider got %d calls, want the engineer's and the service account's", got)
	}
}
