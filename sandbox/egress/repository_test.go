package egress

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/creto-systems/creto/sandbox/daemon/secrets"
	"github.com/creto-systems/creto/sandbox/egress/effect"
)

func TestEffectsOfGitLFS(t *testing.T) {
	s := new(Session)
	s.SetRepository("https://git.test/Acme/App.git")
	if s.SetRepository("https://git.test/acme/other") {
		t.Error("a second clone replaces the run's repository")
	}
	oid := strings.Repeat("a", 64)
	for _, c := range []struct{ method, path, body, effect, repository string }{
		{"POST", "/acme/app.git/info/lfs/objects/batch", `{"operation":"download"}`, effect.Read, "/acme/app"},
		{"POST", "/acme/lib.git/info/lfs/locks/verify", `{}`, effect.Read, "/acme/lib"},
		{"GET", "/acme/app.git/gitlab-lfs/objects/" + oid, "", effect.Read, "/acme/app"},
		{"POST", "/acme/app.git/info/lfs/objects/batch", `{"operation":"upload"}`, effect.Write, "/acme/app"},
		{"PUT", "/ACME/app/info/lfs/objects/" + oid + "/12", "data", effect.Write, "/acme/app"},
		{"POST", "/acme/lib.git/info/lfs/objects/batch", `{"operation":"upload"}`, effect.Write, "/acme/lib"},
		{"PUT", "/acme/lib.git/info/lfs/objects/" + oid, "data", effect.Write, "/acme/lib"},
		{"POST", "/acme/app.git/info/lfs/objects/batch", `not JSON`, effect.Write, ""},
		{"POST", "/acme/app.git/info/lfs/locks", `{}`, effect.Write, ""},
		{"DELETE", "/acme/app.git/info/lfs/objects/" + oid, "", effect.Write, ""},
		{"POST", "/api/v1/repos/acme/app/contents/info/lfs/locks/verify", `{}`, effect.MoveRef, ""},
	} {
		req := httptest.NewRequest(c.method, c.path, strings.NewReader(c.body))
		req.Header.Set("Content-Type", "application/vnd.git-lfs+json; charset=utf-8")
		q := question{endpoint: endpoint{"git.test", 443}, path: c.path}
		s.classify(req, &q)
		if body, _ := io.ReadAll(req.Body); q.effect != c.effect || q.repository != c.repository || string(body) != c.body {
			t.Errorf("%+v: got the effect %s, the repository %q and the body %q", c, q.effect, q.repository, body)
		}
	}
}

func TestBearerSecretAndItsRefusal(t *testing.T) {
	f := newFixture(t)
	f.addSecret(secrets.Item{Git: true, Scheme: "bearer", Hosts: []string{"git.test"}, Paths: []string{"/Acme/App.git", "/acme/gone"}})
	f.serveHTTP("git.test:443", func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "gone") {
			w.WriteHeader(http.StatusUnauthorized)
		}
		fmt.Fprint(w, r.Header.Get("Authorization") == "Bearer "+secretValue)
	})
	f.makeRun()
	c := f.open(permitAll, permitSecret).client(true)
	f.do(c, "GET https://git.test/acme/app/info/refs?service=git-upload-pack", 200, "true")
	f.do(c, "GET https://git.test/acme/apple/info/refs?service=git-upload-pack", 200, "false")
	f.do(c, "GET https://git.test/acme/gone/info/refs?service=git-upload-pack", 403, "git.test refused the secret")
}

func TestOnlyASecretForTheAPIReachesIt(t *testing.T) {
	for api, want := range map[string]string{"": "is not for the API", "gitea": ""} {
		f := newFixture(t)
		f.addSecret(secrets.Item{Git: true, API: api, Hosts: []string{"git.test"}, Paths: []string{"/acme"}})
		f.makeRun()
		f.open(permitAll, permitSecret).SetRepository("https://git.test/acme/app.git")
		if _, err := f.Forge(); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("api %q: got the error %v, want %q", api, err, want)
		}
	}
}
