//go:build linux

package listeners

import (
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/oauth2-proxy/mockoidc"

	"github.com/creto-systems/creto/server/readyfile"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/internal/devtest"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/ports"
)

const setupFile = `url: %s
hosts: ["127.0.0.1:%d"]
admins: [admin]
prices: %q
sign_in: {issuer: %q, client_id: creto, client_secret_file: secret}
providers: [{name: p, provider: openai, url: "%s/v1", key_file: secret, guardrail: {url: %q, timeout: 1m, block_unchecked: []}}]
mcp_servers: [{name: bank, url: %q, expose: [resources]}]
node:
  console: {oidc: [{scim_token_file: %q}]}
  time: {max_error: 10ms}
  disk: {min_free_percent: -1, ballast_bytes: -1}
  listen: {admin: "off"}
`

// startNode runs one node from "creto setup" with a guardrail, the MCP gateway and SCIM. The memory cap
// applies to what it allocates after its start.
func startNode(t *testing.T) *dev {
	bin, err := cluster.Binary(t.TempDir())
	check(t, err)
	provider, err := mockoidc.Run()
	check(t, err)
	t.Cleanup(func() { _ = provider.Server.Close() })
	guardrail := serve(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, `{"action":"NONE"}`)
	})

	d, port := &dev{bin: bin, dir: t.TempDir(), scimToken: rand.Text() + rand.Text()}, ports.Block(t)
	url, secret := fmt.Sprintf("http://localhost:%d", port+4), filepath.Join(d.dir, "secret")
	d.env = []string{"HOME=" + d.dir, "PATH=" + os.Getenv("PATH"), "CRETO_HEADS=off", "CRETO_PASSPHRASE_FILE=" + secret}
	check(t, os.WriteFile(secret, []byte(d.scimToken), 0o600))
	check(t, os.WriteFile(filepath.Join(d.dir, "creto.yaml"), fmt.Appendf(nil, setupFile,
		url, port, writeFile(t, prices), provider.Issuer(), startProvider(t), guardrail, startMCPServer(t), secret), 0o600))
	tenant := regexp.MustCompile(`/console/oidc/(\w+)/callback`).FindStringSubmatch(d.creto(t, "setup", "creto.yaml"))[1]

	pid := d.start(t, d.env, "server", "--dir", "cluster/node1")
	expect.Eventually(t, "the node listens", func() error {
		conn, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port+4))
		if err != nil {
			return err
		}
		return conn.Close()
	})
	d.creto(t, "setup", "creto.yaml", "--yes")
	d.creto(t, "setup", "creto.yaml", "--export", "keys")
	d.env = append(d.env, "CRETO_CONFIG=keys/authority/config.yaml", "CRETO_KEY_DIR="+t.TempDir())
	d.creto(t, "identity", "create", "--type", "human", "--name", "owner", "--plain")
	d.env = append(d.env, "CRETO_OWNER=owner")
	d.flooder, d.other = d.newAgent(t, "flooder"), d.newAgent(t, "other")

	d.mcpURL = url + "/mcp"
	d.Cluster = &devtest.Cluster{Ready: &readyfile.File{
		PID: pid, Tenant: tenant, API: url, ConsoleURL: url + "/console/", InferenceURL: url + "/inference/v1",
		GRPC: []string{fmt.Sprintf("127.0.0.1:%d", port+1)}, CA: filepath.Join(d.dir, "keys/authority/bundle.pem"),
	}}
	d.excludeClusterFromCap(t)
	return d
}
