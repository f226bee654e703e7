package main

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/creto-systems/creto/test/fakes/githost"
)

const (
	repositoryURL  = "https://" + githost.Name + "/acme/app.git"
	pullRequestURL = "https://" + githost.Name + "/acme/app/pulls/1"
)

// gitHost serves one repository with git http-backend, and mocks the routes of Gitea's API that open a
// pull request.
type gitHost struct {
	*httptest.Server
	repository string // its directory
}

func startGitHost(root string) *gitHost {
	h := &gitHost{repository: filepath.Join(root, "acme/app.git")}
	work := filepath.Join(root, "work")
	check(os.MkdirAll(h.repository, 0o700))
	check(os.Mkdir(work, 0o700))
	check(os.WriteFile(filepath.Join(work, "status"), []byte("broken\n"), 0o600))
	h.run("init", "--bare", "--initial-branch=main")
	h.run("--work-tree", work, "add", "--all")
	h.run("--work-tree", work, "commit", "--message=First commit")

	mux := http.NewServeMux()
	env := append(githost.Env(), "GIT_PROJECT_ROOT="+root, "GIT_HTTP_EXPORT_ALL=1", "REMOTE_USER=creto")
	mux.Handle("/acme/", &cgi.Handler{Path: must(exec.LookPath("git")), Args: []string{"http-backend"}, Env: env})
	const api = " /api/v1/repos/acme/app"
	for route, answer := range map[string]string{
		"GET" + api:                       `{"default_branch": "main"}`,
		"GET" + api + "/compare/{ref...}": `{"commits": [{"commit": {"message": "Fix the status"}}]}`,
		"GET" + api + "/pulls":            `[]`,
		"POST" + api + "/pulls":           `{"number": 1, "html_url": "` + pullRequestURL + `"}`,
	} {
		mux.HandleFunc(route, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, answer) })
	}
	h.Server = httptest.NewTLSServer(mux) // its certificate covers *.example.com
	return h
}

func (h *gitHost) certificate() string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: h.Certificate().Raw}))
}

// run runs git in the repository, and returns its output.
func (h *gitHost) run(args ...string) string {
	cmd := exec.Command("git", args...)
	cmd.Dir = h.repository
	cmd.Env = githost.Env()
	cmd.Stderr = os.Stderr
	return strings.TrimSpace(string(must(cmd.Output())))
}

// serveGitImage serves an image with sh, curl and git from a registry on loopback. The reference has a
// digest, so setup never looks it up.
func serveGitImage(dir string) (reference string) {
	layer := filepath.Join(dir, "layer.tar")
	const script = `core=$(git --exec-path)
programs="/bin/sh /usr/bin/curl /usr/bin/git $core/git $core/git-remote-https /usr/bin/cat /usr/bin/chmod /usr/bin/mkdir"
tar -chf "$0" $programs $(for p in $programs; do ldd $p; done | grep -o '/[^ ]*' | sort -u)`
	check(exec.Command("sh", "-c", script, layer).Run())
	base := must(mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: runtime.GOARCH}))
	image := must(mutate.AppendLayers(base, must(tarball.LayerFromFile(layer))))
	server := httptest.NewServer(registry.New())
	reference = server.Listener.Addr().String() + "/coder@" + must(image.Digest()).String()
	check(remote.Write(must(name.ParseReference(reference)), image))
	return reference
}
