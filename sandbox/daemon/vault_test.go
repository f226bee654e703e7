package daemon

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/creto-systems/creto/test/lane"
)

func TestIdleNodeRenewsItsVaultToken(t *testing.T) {
	lane.Integration(t)
	var renewed atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		got := fmt.Sprintf("%s %s %s %s %s", r.Method, r.URL.Path, r.Header.Get("X-Vault-Token"), r.Header.Get("X-Vault-Namespace"), body)
		switch got {
		case "GET /v1/auth/token/lookup-self s.token team ":
			fmt.Fprint(w, `{"data": {"creation_ttl": 3600, "ttl": 60, "renewable": true}}`)
		case `POST /v1/auth/token/renew-self s.token team {"increment":3600}`:
			fmt.Fprint(w, `{"auth": {"lease_duration": 3600}}`)
			renewed.Store(true)
		default:
			t.Errorf("unexpected request %s", got)
		}
	}))
	t.Cleanup(server.Close)
	file := filepath.Join(t.TempDir(), "token")
	must(t, os.WriteFile(file, []byte("s.token\n"), 0o600))
	w := newWorld(t, fmt.Sprintf("secrets: {vault: {address: %q, token_file: %q, namespace: team}}", server.URL, file))
	w.await("a renewal", renewed.Load)
}
