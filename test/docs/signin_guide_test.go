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
	manualPage  = "docs/operations/manual-deployment.md" // its sh fences build the guide's cluster without setup
)

// claudeStandIn makes one call with the settings that Claude Code reads. test/clients runs the real one.
const claudeStandIn = `#!/bin/sh
test "$1" != --version || exit 0
curl -sS --fail-with-body "$ANTHROPIC_BASE_URL/v1/messages" -H "Authorization: Bearer $ANTHROPIC_AUTH_TOKEN" \
  -H 'anthropic-version: 2023-06-01' -H 'content-type: application/json' \
  -d '{"model": "small", "max_tokens": 16, "messages": [{"role": "user", "content": "Say hello."}]}' || exit 1
`

const signInPrices = `echo '{"small": {"litellm_provider": "anthropic", "mode": "chat",
  "input_cost_per_token": 1e-06, "output_cost_per_token": 5e-06}}' >prices.json
`

// manualSignIn returns the manual page, followed by the guide from where that page continues it.
func manualSignIn(t *testing.T) string {
	t.Helper()
	_, guide, ok := strings.Cut(read(t, signInGuide), "\n## Sign in\n")
	if !ok {
		t.Fatalf("%s lacks the section \"Sign in\"", signInGuide)
	}
	return read(t, manualPage) + strings.NewReplacer("as_admin creto inference", "use admin creto inference", "as_admin", "use helpdesk").Replace(guide)
}

// insertAfter adds a command after the line of a script that ends with suffix.
func insertAfter(t *testing.T, script, suffix, command string) string {
	t.Helper()
	before, after, ok := strings.Cut(script, suffix+"\n")
	if !ok {
		t.Fatalf("the guide lacks %q", suffix)
	}
	return before + suffix + "\n" + command + "\n" + after
}

// TestSignInGuide runs the guide with a real OpenID Connect provider and a real kube-apiserver, on a
// cluster from setup and on one from the manual steps.
func TestSignInGuide(t *testing.T) {
	lane.System(t)
	lane.Reads(t, "docs/guides/sign-in.md", "docs/operations/manual-deployment.md")
	t.Run("setup", func(t *testing.T) {
		script := "(umask 077 && echo correct horse battery staple >passphrase)\nexport CRETO_PASSPHRASE_FILE=$PWD/passphrase\n" +
			FencedScript(read(t, signInGuide), "sh")
		script = insertAfter(t, script, "| tee setup.txt", `"$BROWSER" redirect "$(grep -o 'http://.*/callback' setup.txt)"`)
		runSignIn(t, script, "as_admin")
	})
	t.Run("manual", func(t *testing.T) {
		script := insertAfter(t, FencedScript(manualSignIn(t), "sh"), "| tee redirect-uri.txt", `"$BROWSER" redirect "$(cat redirect-uri.txt)"`)
		runSignIn(t, script+`test -z "$(find . "$HOME" -name 'authority*')"`+"\n", "use admin")
	})
}

// runSignIn runs a script that ends with the guide, and verifies the engineer's call with both
// verifiers. admin is the script's prefix for a command of a tenant admin.
func runSignIn(t *testing.T, script, admin string) {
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

	script = strings.Replace(script, "scopes: [profile, email]", "scopes: [profile, email, groups]", 1) // as for Okta
	script = insertAfter(t, script, "--out call.creto-call", admin+` creto ledger proof "$CALL" --out call.creto-proof`)
	script += `for verifier in "creto verify" "$PYTHON -m creto_verify"; do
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
		`creto: .*access is suspended`:      1,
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
