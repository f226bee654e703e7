package setup

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/internal/sandboxd"
	"github.com/creto-systems/creto/nhi"
)

func loadWithSandboxes(t *testing.T, lines string) (*File, error) {
	dir := t.TempDir()
	writeTestFile(dir, "git.token", "the-token")
	return Load(writeTestFile(dir, "creto.yaml", lines+`
url: https://creto.example.org
hosts: [10.0.0.1]
admins: [ada]
prices: https://prices.example.org/list.json
providers: [{name: p, url: "https://models.example.org/v1"}]
`))
}

func TestSandboxMistakes(t *testing.T) {
	_, err := loadWithSandboxes(t, `sandboxes:
  hosts: ["a:22", ../b]
  templates:
    a: {destinations: ["https://pypi.org"]}
    b: {image: b, memory: lots}
    c: {image: c, secrets: [none]}
  secrets: {s: {file: missing}}
  egress: {proxy: "ftp://proxy"}
teams: [{name: t, budget: 5USD/day, sandboxes: [d], workloads: [{name: w, claims: {ref: main}}]}]`)
	for _, want := range []string{
		"2: sandboxes.hosts[0]", "2: sandboxes.hosts[1]", "4: sandboxes.templates.a.image", "4: sandboxes.templates.a.destinations[0]",
		`memory "lots"`, "6: sandboxes.templates.c.secrets[0]", "7: sandboxes.secrets.s.file", "set hosts", "8: sandboxes.egress",
		"9: teams[0].sandboxes[0]", "9: teams[0].workloads[0].owner", "any repository on GitHub",
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestSandboxNodeReadsItsSettings(t *testing.T) {
	f := orPanic(loadWithSandboxes(t, `sandboxes:
  hosts: [box]
  templates: {a: {image: "registry.example.org/coder:1"}, b: {image: "oci:/srv/images/b"}}
  secrets:
    git: {file: git.token, hosts: [git.example.org], git: true}
    api: {vault: {path: ci, field: key}, hosts: [api.example.org]}
  egress: {proxy: "http://proxy.example.org:3128"}
  node: {capacity: 4, secrets: {vault: {address: "https://vault.example.org", token_file: /run/vault/token}}}`))
	files, dir := orPanic(sandboxSettings(f, nhi.ID{1})), t.TempDir()
	c := orPanic(sandboxd.LoadConfig(writeTestFile(dir, "sandbox.yaml", string(files["sandbox.yaml"]))))
	if c.Capacity != 4 || c.Egress.Proxy == "" || c.Egress.InferenceURL != f.URL+"/inference/v1" || c.Images.Host ||
		string(files[c.Secrets.Items["git"].File]) != "the-token" ||
		!slices.Equal(append(c.Images.Registries, c.Images.Directories...), []string{"registry.example.org/coder", "/srv/images"}) {
		t.Errorf("got:\n%s", files["sandbox.yaml"])
	}
}

func TestTemplatesAndWorkloadsConverge(t *testing.T) {
	r := newTenantRig(t)
	r.describe("ada", "{name: eng, group: eng, budget: 5USD/day}")
	r.apply("create the tenant")
	path := r.cfg.File.Path
	original := string(orPanic(os.ReadFile(path)))
	text := original
	edit := func(from, to string, changes ...string) {
		t.Helper()
		text = strings.Replace(text, from, to, 1)
		r.cfg.File = orPanic(Load(writeTestFile(r.dir, filepath.Base(path), text)))
		r.apply(changes...)
		r.apply()
	}
	edit("day}]", `day, sandboxes: [coder], workloads: [{name: ci, owner: ada, claims: {repository_id: 17, event_name: push}}]}]
sandboxes: {templates: {coder: {warm: 2, destinations: [pypi.org], image: "registry.invalid/coder@sha256:`+strings.Repeat("a", 64)+`"}}}`,
		"publish the policy", "change sign-in rule eng", "set the sandbox template coder", "create the workload ci")
	edit("warm: 2", "warm: 0", "set the sandbox template coder")
	edit("pypi.org", "example.org", "publish the policy: write the rules setup-sandbox-egress-coder as")
	edit("id: 17", "id: 18", "revoke the agent ci", "unbind the workload ci", "create the workload ci")
	edit("name: ci", "name: cd", "revoke the agent ci", "unbind the workload ci", "create the workload cd")
	edit(text, original, "remove the sandbox template coder", "publish the policy: remove the rules", "change sign-in rule eng",
		"revoke the agent cd", "unbind the workload cd")
}
