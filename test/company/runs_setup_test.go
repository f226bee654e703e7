//go:build linux

package company

import (
	"archive/zip"
	"cmp"
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/creto-systems/creto/test/fakes/githost"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

const (
	repository   = "acme/app.git"
	wheel        = "leftpad-1.0-py3-none-any.whl"
	githubIssuer = "https://token.actions.githubusercontent.com"
)

const sandboxSection = `sandboxes:
  hosts: [box]
  templates:
    coder: {image: host, memory: 1GiB, budget: 5USD, two_approvals: true, secrets: [git-token, gitea-token, old-token],
      destinations: [git.example.com/acme, gitea.example.com/acme/shop, gitea.example.com/acme/lib, packages.example.com],
      allow_writes: [api.example.com/repos/acme/app/pulls]}
    notebook: {image: host, memory: 256MiB, warm: 0}
  secrets:
    git-token: {file: %q, hosts: [git.example.com], git: true}
    gitea-token: {file: gitea.token, hosts: [gitea.example.com], paths: [/acme], git: true, api: gitea}
    old-token: {file: old.token, hosts: [gitea.example.com], git: true}
  egress:
    hosts: {git.example.com: %q, packages.example.com: %q, api.example.com: %q, gitea.example.com: %q}
    ca_files: [%q, roots.pem]
node:
  workload_issuers: [{issuer: "` + githubIssuer + `", jwks_file: %q}]
`

// installClaude puts Claude Code in a virtual environment, and returns the PATH with which the
// host image mounts that.
func installClaude(t *testing.T) string {
	lane.Program(t, "make")
	lane.Program(t, "git")
	found, _ := filepath.Glob("../../bin/claude/node_modules/@anthropic-ai/claude-code-linux-*/claude")
	if len(found) == 0 {
		lane.Missing(t, "Claude Code is not installed; run make system-tools")
	}
	venv, err := os.MkdirTemp("/var/tmp", "creto-agent") // a sandbox has its own /tmp
	expect.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(venv) })
	const script = `python3 -m venv --without-pip --system-site-packages "$0" && chmod 755 "$0" && install "$1" "$0/bin/claude"`
	if r := runCommand(t, script, exec.CommandContext(t.Context(), "sh", "-c", script, venv, found[0])); r.code != 0 {
		t.Fatal(r)
	}
	return "PATH=" + venv + "/bin:/usr/bin:/bin"
}

// startOutside starts a server with one Python package, and mocks of GitHub's pull requests and of a
// runner's token endpoint.
func (c *company) startOutside(t *testing.T) *httptest.Server {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /"+wheel, func(w http.ResponseWriter, _ *http.Request) {
		archive := zip.NewWriter(w) // pip reports a broken one
		defer archive.Close()
		for name, text := range map[string]string{
			"leftpad.py":                     "",
			"leftpad-1.0.dist-info/METADATA": "Metadata-Version: 2.1\nName: leftpad\nVersion: 1.0\n",
			"leftpad-1.0.dist-info/WHEEL":    "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
			"leftpad-1.0.dist-info/RECORD":   "",
		} {
			file, _ := archive.Create(name)
			_, _ = io.WriteString(file, text)
		}
	})
	var merged atomic.Bool
	mux.HandleFunc("POST /repos/acme/app/pulls", func(w http.ResponseWriter, _ *http.Request) {
		merged.Store(false)
		w.WriteHeader(http.StatusCreated)
	})
	mux.HandleFunc("PUT /repos/acme/app/pulls/1/merge", func(http.ResponseWriter, *http.Request) { merged.Store(true) })
	mux.HandleFunc("GET /repos/acme/app/pulls/1", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, "merged=%t\n", merged.Load())
	})
	mux.HandleFunc("GET /token", func(w http.ResponseWriter, r *http.Request) {
		token, err := c.directory.oidc.Keypair.SignJWT(jwt.MapClaims{
			"iss": githubIssuer, "aud": r.FormValue("audience"), "sub": "repo:acme/app:ref:refs/heads/main",
			"exp": time.Now().Add(time.Hour).Unix(), "repository_id": "456789", "event_name": cmp.Or(r.FormValue("event"), "issues"), "actor": "ben",
		})
		if err != nil {
			t.Error(err)
		}
		_ = json.NewEncoder(w).Encode(object{"value": token})
	})
	server := httptest.NewTLSServer(mux)
	t.Cleanup(server.Close)

	keys, err := c.directory.oidc.Keypair.JWKS()
	expect.NoError(t, err)
	c.operator.write(t, "github.jwks", string(keys))
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	c.operator.write(t, "roots.pem", readFile(t, c.path("tls.crt"))+string(cert))
	return server
}

// describeSandboxes adds sandboxes and a workload to the set-up file. It returns the variables
// that GitHub's runner gives a job.
func (c *company) describeSandboxes(t *testing.T, git *githost.Server, forge *shop) (runner []string) {
	o, outside := c.operator, c.startOutside(t)
	o.write(t, "gitea.token", forge.token)
	o.write(t, "old.token", "an-expired-token")
	o.edit(t, "node:\n", fmt.Sprintf(sandboxSection, git.TokenFile, git.Address, outside.Listener.Addr(), outside.Listener.Addr(),
		forge.TLS.Listener.Addr(), git.CAFile, o.path("github.jwks")))
	o.edit(t, "{name: engineering,", `{name: engineering, sandboxes: [coder],
     workloads: [{name: fixer, owner: ada@example.com, claims: {repository_id: 456789, event_name: [issues, issue_comment]}}],`)
	o.edit(t, "research, budget: 5000USD/month, member_budget: 5USD/7d, supervision: enforce", "research, budget: 5000USD/month, sandboxes: [notebook]")
	o.write(t, "creto.yaml", strings.ReplaceAll(readFile(t, o.path("creto.yaml")), "5USD/7d", "100USD/7d"))
	return []string{"SSL_CERT_FILE=" + o.path("roots.pem"), "ACTIONS_ID_TOKEN_REQUEST_URL=" + outside.URL + "/token", "ACTIONS_ID_TOKEN_REQUEST_TOKEN=runner"}
}

// startSandboxes does the rest of the operator's part. It returns the host and a CI job's variables.
func (c *company) startSandboxes(t *testing.T, image string) (*host, []string) {
	printed := c.operator.creto(t, "setup", "creto.yaml", "--yes")
	box := c.startSandboxHost(t, find(t, printed, `tar -c .* ssh box .*`), image)
	expect.Eventually(t, "the cluster matches the file", func() error {
		if r := c.operator.try(t, "setup", "creto.yaml"); !strings.Contains(r.stderr, "Nothing to do: ") {
			return errors.New(r.String())
		}
		return nil
	})
	return box, strings.Fields(find(t, printed, `these variables: (.*)`))
}

// startSandboxHost runs the command that setup has printed, and then that of the systemd unit. It
// moves their paths into the host's home directory.
func (c *company) startSandboxHost(t *testing.T, install, image string) *host {
	h := c.newHost("box", "", "")
	inHome := strings.NewReplacer("/var/lib/creto-sandbox", h.path("node"), "/etc/creto", h.path("etc")).Replace
	const stubs = `ssh() { eval "${2#sudo }"; }; `
	programs, err := filepath.Abs("testdata/bin")
	expect.NoError(t, err)
	cmd := exec.CommandContext(t.Context(), "sh", "-c", stubs+inHome(install))
	cmd.Dir, cmd.Env = c.operator.home, []string{"PATH=" + programs + ":/usr/bin:/bin"}
	if r := runCommand(t, install, cmd); r.code != 0 {
		t.Fatal(r)
	}

	// The node must not use the URL of a login on its host.
	visitor := *c.people["ben"]
	visitor.shell = h.shell
	visitor.login(t)

	unit := inHome(readFile(t, "../../deploy/systemd/creto-sandbox-node.service"))
	env := strings.Fields(readFile(t, find(t, unit, `EnvironmentFile=(.*)`)))
	log, err := os.Create(h.path("log"))
	expect.NoError(t, err)
	defer log.Close()
	node := h.with(append(env, image)...).command(context.Background(), strings.Fields(find(t, unit, `ExecStart=\S+ (.*)`))...)
	node.Stdout, node.Stderr = log, log
	expect.NoError(t, node.Start())
	h.server = node
	t.Cleanup(func() {
		if h.server != nil {
			h.stop(t) // so that it removes its mounts
		}
	})
	return h
}
