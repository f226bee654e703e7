package gateway

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
)

func TestErrorNamesEveryFailedDeployment(t *testing.T) {
	const overloaded = `{"type":"error","error":{"type":"overloaded_error","message":"provider text"}}`
	// call makes Bedrock answer 429, policy deny the second deployment, and the last one answer status.
	call := func(status int) (int, string) {
		h := newHarness(t, claudeDeployments, claudeModels, func(w http.ResponseWriter, r *http.Request) {
			if strings.HasPrefix(r.URL.Path, "/model/") {
				w.WriteHeader(http.StatusTooManyRequests)
			} else {
				w.WriteHeader(status)
			}
			_, _ = io.WriteString(w, overloaded)
		})
		h.deniedRegion = "europe-west1"
		w := h.call("/v1/messages", `{"model":"claude-haiku-4-5","max_tokens":100,`+claudePrompt+"}")
		return w.Code, w.Body.String()
	}

	status, body := call(http.StatusForbidden)
	var got struct{ Error struct{ Message string } }
	check(t, json.Unmarshal([]byte(body), &got))
	if status != http.StatusBadGateway || !strings.Contains(body, "upstream_error") || strings.Contains(body, "provider text") || strings.Count(body, "also failed") != 2 {
		t.Errorf("got %d %s", status, body)
	}
	for _, want := range []string{
		`Deployment "vertex" answered with status 403.`,
		`. Deployment "bedrock" also failed: Its provider answered with status 429.`,
		`. Deployment "abroad" also failed: The tenant's policy refused the call`,
	} {
		if !strings.Contains(got.Error.Message, want) {
			t.Errorf("%q lacks %q", got.Error.Message, want)
		}
	}

	if status, body = call(http.StatusServiceUnavailable); status != http.StatusServiceUnavailable || body != overloaded {
		t.Errorf("the provider's response changed: %d %s", status, body)
	}
}
