package gateway

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/gateway/cloudauth"
	"github.com/creto-systems/creto/test/lane"
)

func TestCredentialFailureIsReported(t *testing.T) {
	lane.System(t)
	if !lane.Offline(t) {
		return
	}
	const cause = "a file with the gateway's Google identity cannot be read"
	cloud := DeploymentConfig{
		Name: "cloud", URL: "http://127.0.0.1:1", Credentials: "google",
		Google: cloudauth.GoogleConfig{CredentialsFile: filepath.Join(t.TempDir(), "private.json")},
	}
	for want, deployments := range map[int][]DeploymentConfig{
		http.StatusServiceUnavailable: {cloud},
		http.StatusOK:                 {cloud, {Name: "local", URL: "http://127.0.0.1:1"}},
	} {
		newRoutes := func() *router {
			for i := range deployments {
				if err := deployments[i].Complete(); err != nil {
					t.Fatal(err)
				}
			}
			routes, err := newRouter(&Config{Deployments: deployments})
			if err != nil {
				t.Fatal(err)
			}
			return routes
		}
		var log bytes.Buffer
		g, first, reloaded := &Gateway{log: slog.New(slog.NewTextHandler(&log, nil))}, newRoutes(), newRoutes()
		_, e := g.credential(t.Context(), first.all[0])
		if e == nil || e.Code != "no_credentials" || !strings.Contains(e.Message, cause) || strings.Contains(e.Message, "private.json") {
			t.Errorf("got %+v, want the cause without the file", e)
		}
		reloaded.keepUnchanged(first) // keeps the source, and so its failure
		g.router.Store(reloaded)
		g.checkCloudCredentials(t.Context())
		probe := httptest.NewRecorder()
		g.health.ServeHTTP(probe, nil)
		if probe.Code != want || !strings.Contains(probe.Body.String(), cause) {
			t.Errorf("got %d %q, want %d and the cause", probe.Code, probe.Body, want)
		}
		if got := strings.Count(log.String(), "private.json"); got != 1 {
			t.Errorf("got the log %q, want the file once", &log)
		}
	}
}
