package egress

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/sandbox/kind"
)

const wikiURL = "http://" + InferenceHost + "/mcp/wiki"

// newMCPFixture returns a run whose cluster answers the list of servers with a status, and echoes
// other requests.
func newMCPFixture(t *testing.T, listStatus int) *fixture {
	f := newInferenceFixture(t)
	f.makeRun()
	f.hooks.ActionToken = func(context.Context) ([]byte, error) { return []byte("action-token"), nil }
	f.cfg.InferenceURL = f.serveHTTP("cluster.test:80", func(w http.ResponseWriter, r *http.Request) {
		key := r.Header.Get("Authorization")
		if r.URL.Path != "/mcp" {
			fmt.Fprintf(w, "%s %t %s, tools=%s.", r.URL.Path, key == "Bearer action-token", key, r.Header.Get("Creto-Gateway-Tools"))
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(listStatus)
		fmt.Fprint(w, `{"servers": [{"name": "wiki", "url": "https://elsewhere.test"}, {"name": "../v1"}]}`)
	}).URL + "/inference/v1"
	return f
}

func (f *fixture) serversFile() string {
	files := must(f.Files(f.t.Context()))
	if i := slices.IndexFunc(files, func(file File) bool { return file.Path == ServersFile }); i >= 0 {
		return string(files[i].Data)
	}
	return ""
}

func TestRunReachesMCPServers(t *testing.T) {
	f := newMCPFixture(t, http.StatusOK).open()
	if got, want := f.serversFile(), `{"servers":[{"name":"wiki"}]}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	c, models := f.client(false), "GET http://"+InferenceHost+"/v1/models"
	f.do(c, models, 200, "/inference/v1/models false , tools=.")
	placeholder := f.env("OPENAI_API_KEY")
	f.do(c, "POST "+wikiURL+" {}", 200, "/mcp/wiki true Bearer ***", "Mcp-Param-Key", placeholder)
	_, _, received := f.seen()
	if got := received[len(received)-1].Header.Get("Mcp-Param-Key"); got != placeholder {
		t.Errorf("got the parameter %q, want the placeholder", got)
	}
	f.do(c, models, 200, "false , tools=mcp__creto-wiki__.")
	for _, url := range []string{wikiURL + "/x", wikiURL + "2", strings.TrimSuffix(wikiURL, "/wiki")} {
		f.do(c, "POST "+url+" {}", 403, "start with /v1/")
	}
	f.EndModelCalls()
	f.do(c, "POST "+wikiURL+" {}", 403, "program has ended")
}

func TestRunWithoutMCPServers(t *testing.T) {
	for name, c := range map[string]struct {
		status  int
		change  func(*fixture)
		problem string
	}{
		"no gateway":         {status: http.StatusNotFound},
		"no scope":           {status: http.StatusForbidden},
		"broken gateway":     {status: http.StatusServiceUnavailable, problem: "HTTP 503"},
		"not a run":          {status: http.StatusOK, change: func(f *fixture) { f.hooks.ActionToken = nil }},
		"only model calls":   {status: http.StatusOK, change: func(f *fixture) { f.assignment.Network = kind.NetworkInference }},
		"a separate gateway": {status: http.StatusOK, change: func(f *fixture) { f.cfg.InferenceURL = strings.TrimSuffix(f.cfg.InferenceURL, "/inference/v1") }},
	} {
		t.Run(name, func(t *testing.T) {
			f := newMCPFixture(t, c.status)
			if c.change != nil {
				c.change(f)
			}
			if got := f.open().serversFile(); !strings.Contains(got, c.problem) || c.problem == "" && got != "" {
				t.Errorf("got the file %q, want only the problem %q", got, c.problem)
			}
			f.do(f.client(false), "POST "+wikiURL+" {}", 403, "start with /v1/")
		})
	}
}
