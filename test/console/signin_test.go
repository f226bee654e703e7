//go:build unix

package console

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/oauth2-proxy/mockoidc"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/ports"
)

func TestPasskeySignInAndAccount(t *testing.T) {
	lane.System(t)
	runScript(t, "account.mjs")
}

// TestSingleSignOn uses its own node, because the shared cluster is a test ledger.
func TestSingleSignOn(t *testing.T) {
	lane.System(t)
	provider, err := mockoidc.Run() // on loopback
	check(t, err)
	t.Cleanup(func() { provider.Shutdown() })
	var pool ports.Pool
	t.Cleanup(pool.Close)
	var peer, grpc, api string
	for _, address := range []*string{&peer, &grpc, &api} {
		*address, err = pool.Take()
		check(t, err)
	}
	dir := t.TempDir()
	admin, nodeDir, tenantDir := filepath.Join(dir, "c", "admin"), filepath.Join(dir, "c", "node1"), filepath.Join(dir, "tenant")
	d := &devCluster{bin: dev(t).bin}
	d.creto(t, "init", "--dir", filepath.Dir(admin), "--cluster", "acme", "--plain", "--node", peer+","+grpc)
	d.vars = map[string]string{
		"CRETO_ADDR": grpc, "CRETO_CA": admin + "/bundle.pem", "CRETO_CERT": admin + "/cert.pem", "CRETO_KEY": admin + "/key.pem",
	}

	serve := func(console datadir.ConsoleConfig) (stop func()) {
		path := filepath.Join(nodeDir, datadir.ConfigFile)
		cfg, err := datadir.LoadConfig(path)
		check(t, err)
		cfg.Listen.API, cfg.Listen.Admin, cfg.PlainAPI, cfg.Time.MaxError, cfg.Console = api, "off", true, 10*time.Millisecond, console
		text, err := cfg.YAML()
		check(t, err)
		check(t, os.WriteFile(path, text, 0o600))
		server := exec.CommandContext(t.Context(), d.bin, "server", "--dir", nodeDir)
		server.Env = d.environ()
		check(t, server.Start())
		stop = func() {
			_ = server.Process.Signal(syscall.SIGTERM) // it may have exited
			_ = server.Wait()
		}
		t.Cleanup(stop)
		check(t, cluster.Eventually(t.Context(), time.Minute, "an active cluster", func(ctx context.Context) error {
			status := exec.CommandContext(ctx, "sh", "-c", `creto cluster status -o json | grep '"active_level": *[3-9]'`)
			status.Env = d.environ()
			return status.Run()
		}))
		return stop
	}
	stop := serve(datadir.ConsoleConfig{})
	tenant, err := nhi.ParseID(d.creto(t, "tenant", "create", "--strict-time=false", "--dir", tenantDir, "--plain", "--as", admin+"/admin.key", "-q"))
	check(t, err)
	stop()

	origin := strings.Replace(api, "127.0.0.1", "http://localhost", 1)
	check(t, datadir.WriteSecret(filepath.Join(nodeDir, "oidc-secret"), []byte(provider.ClientSecret)))
	serve(datadir.ConsoleConfig{URL: origin, OIDC: []datadir.OIDCConfig{{
		Tenant: tenant, Issuer: provider.Issuer(), ClientID: provider.ClientID, ClientSecretFile: "oidc-secret", Scopes: []string{"groups"},
	}}})
	env := []string{
		"CRETO_TENANT=" + tenant.String(), "CRETO_TOKEN=", "CRETO_TRUST=", "CRETO_TOKEN_FILE=" + tenantDir + "/read-token",
		"CRETO_AUTHORITY=" + tenantDir + "/authority.key", "CRETO_CONSOLE_URL=" + origin + "/console/",
	}
	for name, value := range d.vars {
		env = append(env, name+"="+value)
	}
	for range 4 { // jane's sign-ins
		provider.QueueUser(mockoidc.DefaultUser())
	}
	provider.QueueUser(&mockoidc.MockUser{Subject: "erin", Email: "erin@example.org", Groups: []string{"engineering"}})
	rules := t.TempDir()
	check(t, os.WriteFile(filepath.Join(rules, "rules.yaml"), []byte(`accounts: {engineering: {type: team}}
quotas: [{account: engineering, budget: 100USD/month}]
sign_in: {inference_url: "`+origin+`/inference/v1", rules: [{group: engineering, account: engineering, budgets: [5USD/day]}]}`), 0o600))
	env = append(env, "RULES="+rules)
	runScript(t, "sso.mjs", env...)
}
