//go:build unix

package typescript

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/test/cluster"
	"github.com/creto-systems/creto/test/internal/devtest"
	"github.com/creto-systems/creto/test/ports"
)

const prices = `{"mistral/maple": {"litellm_provider": "mistral", "mode": "chat",
	"input_cost_per_token": 2e-06, "output_cost_per_token": 1e-05}}`

// startDev starts "creto dev" and returns a shell with the variables that "creto env" prints.
func startDev(t *testing.T, bin string, s shell) shell {
	t.Helper()
	dir := t.TempDir()
	check(t, os.WriteFile(filepath.Join(dir, "prices.json"), []byte(prices), 0o600))
	dev := devtest.Run(t, devtest.Config{Bin: bin, Dir: dir, Args: []string{"--prices", filepath.Join(dir, "prices.json")}})
	vars, err := dev.Variables()
	check(t, err)
	for name, value := range vars {
		s = s.with(name + "=" + value)
	}
	publishPolicy(t, bin, s, "dev-approver")
	return s
}

// publishPolicy forbids payments above 100000, and requires approval above 50000 and for questions.
func publishPolicy(t *testing.T, bin string, s shell, approver string) {
	t.Helper()
	s.dir = t.TempDir()
	for name, text := range map[string]string{
		"hard": `@id("permit") permit (principal, action, resource);
			@id("max-payment") forbid (principal, action == Action::"pay", resource) when { context.amount > 100000 };`,
		"soft": `@id("large") @oversight("people") forbid (principal, action == Action::"pay", resource) when { context.amount > 50000 };
			@id("questions") @oversight("people") forbid (principal, action == Action::"ask", resource);`,
		"chains": `[{name: people, steps: [{eligible: [` + approver + `], approve: 1, timeout: 1h}]}]`,
	} {
		check(t, os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600))
	}
	s.run(t, bin, "policy", "publish", "--hard", "hard", "--soft", "soft", "--chains", "chains")
}

// startProcesses starts three node processes that serve the HTTP API over TLS, and returns a shell
// in which "creto agent create" works. The nodes of "creto dev" share a process and use plain HTTP.
func startProcesses(t *testing.T, bin string, s shell) shell {
	t.Helper()
	var pool ports.Pool
	t.Cleanup(pool.Close)
	var urls []string
	dir := t.TempDir()
	c, err := cluster.Start(t.Context(), cluster.Options{Bin: bin, Dir: dir, Edit: func(cfg *datadir.Config) {
		addr, err := pool.Take()
		check(t, err)
		cfg.Listen.API, urls = addr, append(urls, "https://"+addr)
	}})
	check(t, err)
	t.Cleanup(c.Close)

	svid, tenantDir := c.Init.AdminSVID, filepath.Join(dir, "tenant")
	s = s.with("CRETO_ADDR="+strings.Join(c.Addrs(), ","), "CRETO_CA="+svid.Bundle, "CRETO_KEY_DIR="+filepath.Join(dir, "keys"))
	tenant := s.run(t, bin, "tenant", "create", "--strict-time=false", "--name", "test", "--dir", tenantDir, "--plain", "-q",
		"--as", c.Init.AdminKey, "--cert", svid.Cert, "--key", svid.Key)
	s = s.with("CRETO_TENANT="+strings.TrimSpace(tenant), "CRETO_OWNER=owner",
		"CRETO_AUTHORITY="+filepath.Join(tenantDir, "authority.key"), "CRETO_TOKEN_FILE="+filepath.Join(tenantDir, "read-token"))
	s.run(t, bin, "identity", "create", "--type", "human", "--name", "owner", "--plain")

	leader, err := c.Leader(t.Context())
	check(t, err)
	return s.with("CRETO_LEADER_PID="+strconv.Itoa(c.PID(leader)),
		"CRETO_API_URL="+strings.Join(slices.Concat(urls[leader:], urls[:leader]), ","))
}
