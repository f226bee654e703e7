package egress

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/sandbox/daemon/secrets"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
)

func TestRunUsesOnlyItsOwnKey(t *testing.T) {
	f := newInferenceFixture(t)
	f.makeRun()
	f.assignment.Secrets = append(f.assignment.Secrets, kind.RunSecret)
	f.cfg.InferenceURL = f.serveHTTP("gateway.test:80", nil).URL
	f.serveHTTP("replica.test:443", nil)
	c, models := f.open(permitAll).client(false), "GET http://"+InferenceHost+"/v1/models"
	for _, name := range keyHeaders {
		f.do(c, models, 200, "ok", name, "Bearer "+f.env("OPENAI_API_KEY"))
		f.do(c, models, 403, "not this run's", "X-Api-Key", f.env("OPENAI_API_KEY"), name, registry.TokenPrefix+"other")
		f.do(c, "GET https://replica.test/v1/models", 403, "reaches Creto only", name, registry.TokenPrefix+"other")
	}
	f.do(c, "GET http://gateway.test/v1/models", 403, "reaches Creto only")
	f.cfg.InferenceURL = "https://Replica.test/v1"
	f.do(f.open(permitAll).client(false), "GET https://replica.test/", 403, "reaches Creto only")
	if err := f.tryOpen(`forbid (principal, action == Action::"secret.use", resource)`); err == nil {
		t.Error("a forbid does not apply to the run's model calls")
	}
}

func TestToolHookIsNotEgress(t *testing.T) {
	f := newFixture(t)
	if _, ok := f.open().Resolve(t.Context(), runspec.HookHost); ok {
		t.Error("the hook resolves outside a run")
	}
	f.makeRun()
	f.facts.EgressWindow = 1
	f.hooks.ToolHook = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, must(io.Copy(io.Discard, r.Body))) })
	if _, ok := f.open().Resolve(t.Context(), runspec.HookHost); !ok {
		t.Error("the hook does not resolve in a run")
	}
	f.do(f.client(false), "POST http://"+runspec.HookHost+"/claude "+strings.Repeat("x", 1e6), 200, "1000000")
	if _, sent := f.take(); sent != 0 || len(f.flows) != 0 {
		t.Errorf("got %d bytes and flows %v, want none", sent, f.flows)
	}
}

func TestGitSecretEntersOnlyGitRequests(t *testing.T) {
	f := newFixture(t)
	f.addSecret(secrets.Item{Git: true, Hosts: []string{"git.test"}, Paths: []string{"/acme/app", "/api"}})
	f.serveHTTP("git.test:443", func(w http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		fmt.Fprint(w, user == "x-access-token" && password == secretValue)
	})
	if err := f.tryOpen(permitAll, permitSecret); err == nil || !strings.Contains(err.Error(), "only a run") {
		t.Errorf("got %v, want a refusal outside a run", err)
	}
	f.makeRun()
	c := f.open(permitAll, permitSecret).client(true)
	for line, want := range map[string]bool{
		"GET /acme/app.git/info/refs?service=git-upload-pack":   true,
		"GET /acme/app/info/refs?service=git-receive-pack":      true,
		"POST /acme/app.git/git-upload-pack":                    true,
		"GET /acme/app.git/info/refs":                           false,
		"POST /acme/apple.git/git-upload-pack":                  false,
		"PUT /acme/app.git/git-upload-pack":                     false,
		"POST /acme/app.git/git-upload-pack?_method=DELETE":     false,
		"POST /acme/app/merge;/git-upload-pack":                 false,
		"POST /acme/app/-/create/main/git-upload-pack":          false,
		"POST /api/v3/repos/a/b/git/refs/heads/git-upload-pack": false,
	} {
		f.do(c, strings.Replace(line, " ", " https://git.test", 1), 200, fmt.Sprint(want), "Content-Type", "application/x-git-upload-pack-request")
	}
	f.do(c, "POST https://git.test/acme/app/git-upload-pack {}", 200, "false", "Content-Type", "application/json")
}
