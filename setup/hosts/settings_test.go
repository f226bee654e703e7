package hosts

import (
	"crypto/rand"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/gateway"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/mcpgateway"
	"github.com/creto-systems/creto/sandbox/daemon"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/setup/recovery"
	"github.com/creto-systems/creto/setup/spec"
)

func settingsOf(f *spec.File, keys *recovery.Data, host int) (Settings, error) {
	files, _, err := nodeSettings(f, keys, host, nil)
	return files, err
}

// load completes the lines to a description, beside which there is a git.token.
func load(t *testing.T, lines string) (*spec.File, error) {
	dir := t.TempDir()
	writeTestFile(dir, "git.token", "the-token")
	return spec.Load(writeTestFile(dir, "creto.yaml", lines+`
url: https://creto.example.org
hosts: [10.0.0.1]
admins: [ada]
prices: https://prices.example.org/list.json
`))
}

func TestMCPSettings(t *testing.T) {
	dir, keys := t.TempDir(), orPanic(recovery.NewData(rand.Reader))
	writeTestFile(dir, "wiki.key", "first")
	load := func(lines string) (*spec.File, error) {
		return spec.Load(writeTestFile(dir, "creto.yaml", lines+`
url: https://creto.example.org
hosts: [10.0.0.1]
admins: [ada]
prices: https://prices.example.org/list.json
providers: [{name: p, url: "https://models.example.org/v1"}]
`))
	}
	f := orPanic(load(`mcp_servers:
  - {name: wiki, url: "https://wiki.example.org/mcp", key_file: wiki.key, key_header: X-Key}
  - {name: logs, url: "https://logs.example.org/mcp", key_env: ONLY_ON_THE_NODES}
  - {name: tickets, url: "https://tickets.example.org/mcp", auth: oauth, oauth: {issuer: "https://login.example.org", client_id: 007, client_secret_file: wiki.key,
      parameters: {resource: "", max_age: 010}}}`))
	s, node := orPanic(settingsOf(f, keys, 0)), t.TempDir()
	orPanic(0, s.Write(node))
	if got := orPanic(datadir.ParseConfig(s[datadir.ConfigFile])).MCP.Tenant; got != keys.Tenant {
		t.Errorf("got mcp.tenant %s, want %s", got, keys.Tenant)
	}
	servers := orPanic(mcpgateway.LoadNodeConfig(filepath.Join(node, datadir.MCPConfigFile))).Servers
	if wiki := servers[0]; string(s[wiki.KeyFile]) != "first" || wiki.KeyHeader != "X-Key" {
		t.Errorf("got %+v, want the header and a copy of the key", wiki)
	}
	if client := servers[2].OAuth; string(s[client.SecretFile]) != "first" || client.ID != "007" {
		t.Errorf("got %+v, want the client's ID and a copy of its secret", client)
	}
	if got, want := servers[2].OAuth.Parameters, (map[string]string{"resource": "", "max_age": "010"}); !maps.Equal(got, want) {
		t.Errorf("got the parameters %q, want %q", got, want)
	}
	writeTestFile(dir, "wiki.key", "second")
	if orPanic(settingsOf(f, keys, 0)).sum() == s.sum() {
		t.Error("a new key does not update the nodes")
	}
	if s := orPanic(settingsOf(orPanic(load("")), keys, 0)); s[datadir.MCPConfigFile] != nil || strings.Contains(string(s[datadir.ConfigFile]), "mcp:") {
		t.Errorf("without servers: got %s, want no gateway", s[datadir.ConfigFile])
	}

	const valid = "mcp_servers:\n  - {name: a, url: 'https://a.example.org'}\n"
	for lines, want := range map[string]string{
		valid + "  - {name: ../b, url: 'https://b.example.org'}":               `line 3: mcp_servers[1]: name is "../b": must start with a letter`,
		valid + "  - {name: a, url: 'https://b.example.org'}":                  "is used twice",
		valid + "  - {name: b, url: 'https://u:hunter2@b.example.org'}":        "line 3: mcp_servers[1]: has a user or password",
		valid + "  - {name: b, url: 'https://b.example.org', key_file: b.key}": "line 3: mcp_servers[1].key_file",
		valid + "  - {name: b, uri: 'https://b.example.org'}":                  "line 3",
		valid + "  - {name: b, command: [server]}":                             "line 3: mcp_servers[1]: has a command",
		valid + "  -\n  - {}":                     "mcp_servers[1]",
		valid + "node: {mcp: {config: own.yaml}}": "line 3: node.mcp",
	} {
		if _, err := load(lines); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: got %v, want %q and no secret", lines, err, want)
		}
	}
}

func TestArchiveSettings(t *testing.T) {
	load := func(lines string) (*spec.File, error) {
		path := filepath.Join(t.TempDir(), "creto.yaml")
		if err := os.WriteFile(path, []byte(lines+`
url: https://creto.example.org
hosts: [10.0.0.1, 10.0.0.2, 10.0.0.3]
admins: [ada]
prices: https://prices.example.org/list.json
providers: [{name: p, url: "https://models.example.org/v1"}]
`), 0o600); err != nil {
			t.Fatal(err)
		}
		return spec.Load(path)
	}
	f, err := load("archive: s3://history/creto?region=eu-west-1\nkeep_local: 30d")
	if err != nil {
		t.Fatal(err)
	}
	keys, err := recovery.NewData(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	for i := range f.Hosts {
		s, err := settingsOf(f, keys, i)
		if err != nil {
			t.Fatal(err)
		}
		if c, err := datadir.ParseConfig(s[datadir.ConfigFile]); err != nil || c.Archive != f.Archive || c.KeepLocal != 30*24*time.Hour {
			t.Errorf("node %d: got %s, %v, want the archive and 30 days", i, s[datadir.ConfigFile], err)
		}
	}
	for lines, want := range map[string]string{
		"archive: /srv/archive":           `line 1: archive is "/srv/archive": expected a URL, not a path; write file:///`,
		"archive: s3://key:hunter2@b":     "line 1: archive: the URL must not contain credentials",
		"keep_local: 30d":                 `line 1: keep_local is "30d": it needs an archive`,
		"archive: s3://b\nkeep_local: 1d": `line 2: keep_local is "1d": write at least 2d`,
		"keep_signatures: 0d":             `line 1: keep_signatures is "0d": write at least 2d`,
		"node: {archive: 's3://b'}":       "line 1: node: move archive",
	} {
		if _, err := load(lines); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: got %v, want %q and no secret", lines, err, want)
		}
	}
}

func TestGuardrailKeyReachesTheNodes(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"dlp.key": "secret", "creto.yaml": `
url: https://creto.example.org
hosts: [10.0.0.1, 10.0.0.2, 10.0.0.3]
admins: [ada]
prices: https://prices.example.org/list.json
providers:
  - {name: p, url: "https://models.example.org/v1", guardrail: {url: "https://dlp.example.org", key_file: dlp.key, timeout: 3s}}
`} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	f, loadErr := spec.Load(filepath.Join(dir, "creto.yaml"))
	keys, err := recovery.NewData(rand.Reader)
	if err = errors.Join(loadErr, err); err != nil {
		t.Fatal(err)
	}
	s, err := settingsOf(f, keys, 0)
	const key = "keys/provider-p.guardrail"
	if err != nil || string(s[key]) != "secret" {
		t.Fatalf("got the key %q, %v, want it in %s", s[key], err, key)
	}
	for _, want := range []string{"key_file: " + key, "url: https://dlp.example.org", "timeout: 3s"} {
		if got := string(s[datadir.GatewayConfigFile]); !strings.Contains(got, want) {
			t.Errorf("got %s, want %q in it", got, want)
		}
	}
}

func TestDefaultsOfAnOldCluster(t *testing.T) {
	f := orPanic(load(t, `providers: [{name: a, url: "https://api.groq.com/openai/v1"}]
sign_in: {issuer: "https://login.example.org", client_id: creto}`))
	keys := orPanic(recovery.NewData(rand.Reader))
	young := orPanic(settingsOf(f, keys, 0))
	released := &recovery.Data{Tenant: keys.Tenant} // release 0.5 set no flags
	if _, err := settingsOf(f, released, 0); err == nil || !strings.Contains(err.Error(), "outage_grace: 0s") || !strings.Contains(err.Error(), "api_min_tls") {
		t.Errorf("got %v, want a question about both defaults that would weaken the cluster", err)
	}
	f = orPanic(load(t, `providers: [{name: a, url: "https://api.groq.com/openai/v1"}]
sign_in: {issuer: "https://login.example.org", client_id: creto, outage_grace: 8h}
node: {api_min_tls: "1.2"}`))
	old := orPanic(settingsOf(f, released, 0))
	for _, name := range []string{datadir.ConfigFile, datadir.GatewayConfigFile} {
		if got, want := string(old[name]), string(young[name]); got != want {
			t.Errorf("%s: got\n%s\nwant that of a new cluster:\n%s", name, got, want)
		}
	}
	cfg := orPanic(datadir.ParseConfig(old[datadir.ConfigFile]))
	if cfg.APIMinTLS != datadir.TLS12 || cfg.Console.OIDC[0].OutageGrace.Hours() != 8 {
		t.Errorf("got %s, want TLS 1.2 and an outage_grace of 8h", old[datadir.ConfigFile])
	}
	path := filepath.Join(t.TempDir(), datadir.GatewayConfigFile)
	orPanic(0, os.WriteFile(path, old[datadir.GatewayConfigFile], 0o600))
	if d := orPanic(gateway.LoadNodeConfig(path, gateway.Node{})).Deployments[0]; !d.HostedSearch || !d.OwnModelsOnly || d.Provider != "groq" {
		t.Errorf("got %+v, want the defaults of a new cluster", d)
	}
}

func TestLocalBackupsByDefault(t *testing.T) {
	const remote = "backups: s3://b?region=r\n"
	for _, c := range []struct {
		lines string
		keep  int
	}{
		{remote, 0},
		{"", 7},
		{"backups: none\n", 7},
		{remote + "node: {backup: {every: 12h}}\n", 7},
		{remote + "node: {backup: {dir: /mnt/backups}}\n", 7},
		{remote + "node: {backup: {keep: 3}}\n", 3},
	} {
		f := orPanic(load(t, c.lines+`providers: [{name: p, url: "https://models.example.org/v1"}]`))
		keys, dir := orPanic(recovery.NewData(rand.Reader)), t.TempDir()
		orPanic(0, orPanic(settingsOf(f, keys, 0)).Write(dir))
		cfg := orPanic(datadir.LoadConfig(filepath.Join(dir, datadir.ConfigFile)))
		cfg.EnsureDefaults()
		if b := cfg.Backup; b.Keep != c.keep || (b.Dir == "") != (c.keep == 0) || (b.KeyringDir == "") != (c.keep == 0) {
			t.Errorf("%q: got %+v, want to keep %d", c.lines, b, c.keep)
		}
	}
}

func TestSandboxNodeReadsItsSettings(t *testing.T) {
	f := orPanic(load(t, `providers: [{name: p, url: "https://models.example.org/v1"}]
sandboxes:
  hosts: [box]
  templates: {a: {image: "registry.example.org/coder:1"}, b: {image: "oci:/srv/images/b"}}
  secrets:
    git: {file: git.token, hosts: [git.example.org], git: true}
    api: {vault: {path: ci, field: key}, hosts: [api.example.org]}
  egress: {proxy: "http://proxy.example.org:3128"}
  node: {capacity: 4, secrets: {vault: {address: "https://vault.example.org", token_file: /run/vault/token}}}`))
	files, dir := orPanic(SandboxSettings(f, nhi.ID{1})), t.TempDir()
	c := orPanic(daemon.LoadConfig(writeTestFile(dir, "sandbox.yaml", string(files["sandbox.yaml"]))))
	if c.Capacity != 4 || c.Egress.Proxy == "" || c.Egress.InferenceURL != f.URL+"/inference/v1" || c.Images.Host ||
		string(files[c.Secrets.Items["git"].File]) != "the-token" ||
		!slices.Equal(append(c.Images.Registries, c.Images.Directories...), []string{"registry.example.org/coder", "/srv/images"}) {
		t.Errorf("got:\n%s", files["sandbox.yaml"])
	}
}

func TestNodesMayReachOnlyTheMailRelay(t *testing.T) {
	f := orPanic(load(t, "mail: {smtp: 'relay:25', from: creto@example.org}"))
	got := nodeConfig(f, new(recovery.Data), 0, func(name, _ string) string { return name }).Channels
	if got.SMTPRelay != "relay:25" || got.AllowNetworks != nil {
		t.Errorf("got %+v, want only the relay", got)
	}
}

func TestOtherTenants(t *testing.T) {
	const signIn = "sign_in: {issuer: 'https://id.example.org', client_id: c}\n"
	keys, other := orPanic(recovery.NewData(rand.Reader)), nhi.ID{7}
	entry := func(tenant nhi.ID) string {
		return "  - {tenant: " + tenant.String() + ", issuer: 'https://other.example.org', client_id: d, client_secret_file: git.token}\n"
	}
	settings := func(lines string) (Settings, error) {
		f, err := load(t, lines)
		if err != nil {
			return nil, err
		}
		return settingsOf(f, keys, 0)
	}
	s, node := orPanic(settings(signIn+"other_tenants:\n"+entry(other))), t.TempDir()
	console := orPanic(datadir.ParseConfig(s[datadir.ConfigFile])).Console
	if len(console.OIDC) != 2 || console.DefaultTenant() != keys.Tenant || console.OIDC[1].Tenant != other {
		t.Fatalf("got the providers %+v, want the file's own tenant and then the other", console.OIDC)
	}
	orPanic(0, s.Write(node))
	secret := filepath.Join(node, console.OIDC[1].ClientSecretFile)
	if got := string(orPanic(os.ReadFile(secret))); got != "the-token" {
		t.Errorf("got the secret %q, want a copy of the file", got)
	}
	orPanic(0, orPanic(settings(signIn)).Write(node))
	if Exists(secret) {
		t.Error("the node keeps the secret of a tenant that the file no longer lists")
	}

	for lines, want := range map[string]string{
		"other_tenants:\n" + entry(other):                         "add sign_in",
		signIn + "other_tenants:\n" + entry(keys.Tenant):          "the file's own tenant",
		signIn + "other_tenants:\n" + entry(other) + entry(other): "line 4: other_tenants[1].tenant",
		signIn + "other_tenants: [{client_id: d}]":                "creto tenant create",
		signIn + "other_tenants: [{tenant: TENANT}]":              "line 2",
	} {
		if _, err := settings(lines); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", lines, err, want)
		}
	}
}
