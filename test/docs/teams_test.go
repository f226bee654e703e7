//go:build unix

package docs

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/oauth2-proxy/mockoidc"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/ports"
)

const (
	teamsPage  = "docs/reference/teams.md"
	seatsGuide = "docs/guides/seats.md"
)

// TestTeamsGuide checks that setup accepts the reference's teams. TestHandbook runs the handbook's.
func TestTeamsGuide(t *testing.T) {
	lane.E2E(t)
	_, others, found := strings.Cut(FencedScript(read(t, teamsPage), "yaml"), "mcp_servers:\n")
	parts := strings.Split(others, "teams:")
	if !found || len(parts) != 3 {
		t.Fatalf("%s lacks one of its two examples", teamsPage)
	}
	for _, teams := range parts[1:] {
		wantSetupAccepts(t, "mcp_servers:\n"+parts[0]+"teams:"+teams, true)
	}
}

// TestSeatsGuide checks that setup accepts the guide's teams, first without a provider. TestSeats in
// test/company runs its commands.
func TestSeatsGuide(t *testing.T) {
	lane.E2E(t)
	lane.Reads(t, "docs/guides/seats.md", "docs/reference/teams.md")
	parts := strings.Split(FencedScript(read(t, seatsGuide), "yaml"), "teams:")
	if len(parts) != 3 {
		t.Fatalf("%s has %d lists of teams, want 2", seatsGuide, len(parts)-1)
	}
	wantSetupAccepts(t, "teams:"+parts[1], false)
	wantSetupAccepts(t, "teams:"+parts[2], true)
}

func wantSetupAccepts(t *testing.T, teams string, withProvider bool) {
	t.Helper()
	identity, err := mockoidc.Run()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = identity.Shutdown() })
	models, err := provider.Start(provider.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(models.Close)
	var providers string
	if withProvider {
		providers = fmt.Sprintf("prices: prices.json\nproviders: [{name: provider, url: %q}]\n", models.URL)
	}
	port := ports.Block(t)
	script := signInPrices + fmt.Sprintf(`
(umask 077 && echo a long passphrase | tee passphrase >oidc.secret)
cat >creto.yaml <<'YAML'
url: http://localhost:%d
hosts: ["127.0.0.1:%d"]
sign_in: {issuer: %q, client_id: creto, client_secret_file: oidc.secret}
admins: [ada]
%sYAML
CRETO_PASSPHRASE_FILE=passphrase creto setup creto.yaml --yes
test -d cluster/node1
`, port, port+5, identity.Issuer(), providers+teams)
	if out, err := runScript(t, script, binaryDir(t)+":"+os.Getenv("PATH")); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
