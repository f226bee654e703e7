package gateway

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/internal/kube"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/ports"
)

// startTrustingNode starts one node whose strict tenant trusts a Kubernetes cluster. A registrar
// administers the tenant. It returns the node's API URL.
func startTrustingNode(t *testing.T, k *kube.Server) (*tenant, string) {
	n, pool := &tenant{dir: t.TempDir()}, new(ports.Pool)
	t.Cleanup(pool.Close)
	api, err := pool.Take()
	must(t, err)
	n.bin, err = cluster.Binary(n.dir)
	must(t, err)
	n.cluster, err = cluster.Start(t.Context(), cluster.Options{Bin: n.bin, Dir: n.dir, Nodes: 1, Edit: func(c *datadir.Config) { c.Listen.API = api }})
	must(t, err)
	t.Cleanup(n.cluster.Close)
	admin := n.cluster.Init.AdminSVID
	n.env = []string{
		"HOME=" + n.dir, "CRETO_KEY_DIR=" + n.path("keys"), "CRETO_TIMEOUT=" + patience.String(), "CRETO_CA=" + admin.Bundle,
		"CRETO_ADDR=" + n.cluster.Addrs()[0], "CRETO_CERT=" + admin.Cert, "CRETO_KEY=" + admin.Key,
	}
	id := n.run(t, "tenant", "create", "--strict-time=false", "--dir", "tenant", "--plain", "--as", n.cluster.Init.AdminKey, "-q")
	must(t, n.id.UnmarshalText([]byte(id)))
	n.env = append(n.env, "CRETO_TENANT="+id, "CRETO_TOKEN_FILE=tenant/read-token", "CRETO_AUTHORITY=tenant/authority.key")
	n.run(t, "identity", "create", "--type", "human", "--name", "owner", "--plain")
	n.run(t, "identity", "create", "--type", "service", "--name", "hr", "--out", "hr.key", "--plain")
	n.run(t, "role", "set", "hr", "registrar")
	n.env = append(n.env, "CRETO_AUTHORITY=hr.key")

	file := filepath.Join(n.cluster.Nodes[0].Dir, datadir.ConfigFile)
	config, err := os.ReadFile(file)
	must(t, err)
	writeFile(t, file, fmt.Sprintf(`%s
workload_issuers:
  - tenant: %s
    issuer: %s
    jwks_url: %s
    ca_file: %s
    bearer_token_file: %s
`, config, id, kube.Issuer, k.JWKSURL, k.CAFile, k.TokenFile))
	must(t, n.cluster.Kill(0))
	must(t, n.cluster.StartNode(0))
	must(t, n.cluster.WaitReady(t.Context()))
	return n, "https://" + api
}

func TestKubernetesServiceAccount(t *testing.T) {
	lane.System(t)
	k := kube.Start(t)
	n, api := startTrustingNode(t, k)
	env := map[string]string{
		"CRETO_API_URL": api, "CRETO_TENANT": n.id.String(), "CRETO_CA": n.cluster.Init.AdminSVID.Bundle, "CRETO_IDENTITY_TOKEN_FILE": n.path("jwt"),
	}
	config, err := creto.ExchangeConfigFromEnv(func(name string) string { return env[name] })
	must(t, err)
	exchange := func(jwt string) (*creto.ExchangedToken, error) {
		writeFile(t, n.path("jwt"), jwt)
		return creto.ExchangeToken(t.Context(), config)
	}
	wantRefused := func(jwt, want string) {
		t.Helper()
		_, err := exchange(jwt)
		if _, refused := errors.AsType[*creto.ExchangeError](err); !refused || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want a refusal with %q", err, want)
		}
	}
	works := func(o creto.Options) bool {
		o.Addrs, o.CA = n.cluster.Addrs(), env["CRETO_CA"]
		client, err := creto.Dial(t.Context(), o)
		must(t, err)
		defer client.Close()
		r, err := cretov1.NewGatewayServiceClient(client).Record(t.Context(), &cretov1.RecordRequest{
			Tenant: n.id[:], Usage: []*cretov1.Usage{{Id: rand.Text(), Quantities: []*cretov1.Quantity{{Meter: "tokens", N: 1}}}},
		})
		return err == nil && r.GetResults()[0].GetOutcome() == "accepted"
	}

	var agent struct{ Token string }
	n.runJSON(t, &agent, "agent", "create", "reports", "--as", "owner")
	if !works(creto.Options{Token: agent.Token}) {
		t.Fatal("the agent's static token does not work")
	}
	bind := []string{
		"workload", "bind", "reports", "--issuer", kube.Issuer, "--audience", "creto", "--revoke-tokens",
		"--subject", "system:serviceaccount:prod:reports", "--claim", "/kubernetes.io/namespace=prod",
	}
	n.run(t, bind...)
	if works(creto.Options{Token: agent.Token}) {
		t.Error("the static token works after --revoke-tokens")
	}

	wantRefused(k.Token("prod", "reports", "vault"), "audience")
	wantRefused(k.Token("dev", "reports", "creto"), "system:serviceaccount:dev:reports")
	jwt := k.Token("prod", "reports", "creto")
	first, err := exchange(jwt)
	must(t, err)
	if first.Creto.AgentName != "reports" || !works(creto.Options{Credentials: creto.ExchangeCredentials(config)}) {
		t.Errorf("got a token of %q, want a working one of the agent", first.Creto.AgentName)
	}

	n.run(t, "agent", "renew", "reports", "--as", "owner")
	if _, err := os.Stat(n.path("keys/" + n.id.String() + "/reports.token")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the stored token after a renewal: got %v, want no file", err)
	}
	if list := n.run(t, "token", "list"); regexp.MustCompile(` reports .* live `).MatchString(list) {
		t.Errorf("got a live static token after a renewal:\n%s", list)
	}
	n.run(t, bind...)
	second, err := exchange(jwt)
	must(t, err)
	if second.Creto.Link == first.Creto.Link || !works(creto.Options{Token: second.Token}) {
		t.Errorf("got delegation %s, want a working token under the renewed one", second.Creto.Link)
	}

	n.run(t, "workload", "unbind", "reports")
	wantRefused(jwt, "no binding matches")
	if works(creto.Options{Token: first.Token}) || works(creto.Options{Token: second.Token}) {
		t.Error("an exchanged token works after unbind")
	}
}
