//go:build unix

package mcp

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/fakes/wiki"
	"github.com/creto-systems/creto/test/internal/idp"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/ports"
)

// setUpCompany runs `creto setup` and its node. It returns the URL of an MCP server that answers with
// the key that it got, and the tenant's revocation endpoint.
func setUpCompany(t *testing.T, p *idp.Provider) (serverURL, revokeURL string) {
	t.Helper()
	server := wiki.Start(t)
	models, err := provider.Start(provider.Options{Key: "key"})
	check(t, err)
	t.Cleanup(models.Close)

	bin, err := cluster.Binary(t.TempDir())
	check(t, err)
	d, port := &dev{bin: bin, dir: t.TempDir(), env: []string{"HOME=" + t.TempDir(), "CRETO_PASSPHRASE_FILE=key"}}, ports.Block(t)
	for name, text := range map[string]string{
		"key": "key", "wiki.key": wikiKey, "prices.json": string(provider.PriceList()),
		"creto.yaml": fmt.Sprintf(`url: http://localhost:%d
hosts: ["127.0.0.1:%d"]
sign_in: {issuer: %q, client_id: %s, client_secret_file: %q}
admins: [lead]
prices: prices.json
providers: [{name: fake, url: %q, key_file: key}]
mcp_servers: [{name: wiki, url: %q, key_file: wiki.key}]
teams: [{name: engineering, group: engineering, budget: 50USD/month}]
node:
  console: {oidc: [{scopes: [profile, groups]}]}
  listen: {admin: "off"}
  time: {max_error: 100ms}
  disk: {min_free_percent: -1, ballast_bytes: -1}
`, port, port+5, p.Issuer, idp.ClientID, p.SecretFile, models.URL, server.URL),
	} {
		check(t, os.WriteFile(filepath.Join(d.dir, name), []byte(text), 0o600))
	}
	callback := regexp.MustCompile(`(http://\S+)/console/oidc/(\w+)/callback`).FindStringSubmatch(d.creto(t, "setup", "creto.yaml"))
	p.AddRedirectURI(callback[0])

	node := exec.CommandContext(t.Context(), bin, "server", "--dir", filepath.Join(d.dir, "cluster", "node1"))
	node.Env, node.Stderr = d.env[:1], t.Output()
	check(t, node.Start())
	t.Cleanup(func() { _ = node.Wait() }) // the end of the test's context has killed it
	eventually(t, "the node", func() error {
		resp, err := http.Get(callback[1] + "/oauth/metadata")
		if err != nil {
			return err
		}
		return resp.Body.Close()
	})
	printed := d.creto(t, "setup", "creto.yaml", "--yes")
	match(t, printed, "Inference gateway: "+callback[1]+"/inference/v1\nMCP gateway: "+callback[1]+"/mcp/wiki\n$")
	return callback[1] + "/mcp/wiki", callback[1] + "/oauth/tenants/" + callback[2] + "/revoke"
}

// TestClientsSignInByURL gives the official clients only the URL that `creto setup` prints.
func TestClientsSignInByURL(t *testing.T) {
	lane.System(t)
	node, python := lane.Program(t, "node"), lane.Program(t, "python3")
	packages := os.Getenv("CRETO_MCP_PACKAGES")
	if _, err := os.Stat(filepath.Join(packages, "python", "mcp")); packages == "" || err != nil {
		lane.Missing(t, "CRETO_MCP_PACKAGES names no directory with the MCP clients; run make mcp-packages")
	}
	work := t.TempDir() // Node resolves imports from the script's directory
	check(t, os.CopyFS(work, os.DirFS("testdata")))
	check(t, os.Symlink(filepath.Join(packages, "node_modules"), filepath.Join(work, "node_modules")))
	p := idp.Start(t)
	serverURL, revokeURL := setUpCompany(t, p)

	for name, command := range map[string][]string{
		"typescript1": {node, filepath.Join(work, "signin.mjs"), "1"},
		"typescript2": {node, filepath.Join(work, "signin.mjs"), "2"},
		"python":      {python, "-S", "-B", filepath.Join(work, "signin.py")},
	} {
		t.Run(name, func(t *testing.T) {
			p.SetUser(name, "engineering")
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			cmd := exec.CommandContext(ctx, command[0], append(command[1:], serverURL)...)
			cmd.Env = append(p.Env(name), "PATH="+filepath.Dir(node), "REVOKE_URL="+revokeURL, "PYTHONPATH="+filepath.Join(packages, "python"))
			cmd.Stderr = t.Output()
			out, err := cmd.Output()
			if want := "browser\n" + strings.Repeat(wiki.AnswerFor(wikiKey)+"\n", 2) + "refreshed\n"; err != nil || string(out) != want {
				t.Errorf("got %q, %v, want %q", out, err, want)
			}
		})
	}
}

const wikiKey = "the-key-of-the-wiki"
