package gateway

import (
	"context"
	"net/http"
	"strings"
	"testing"
)

func TestShutdownDoesNotBlameTheProvider(t *testing.T) {
	upstream, stop := context.WithCancel(t.Context())
	defer stop()
	h := newHarness(t, "deployments: [{name: one, ENDPOINT}]", []string{"small"}, func(_ http.ResponseWriter, r *http.Request) {
		stop()
		<-r.Context().Done()
	})
	h.upstream = upstream
	got := h.call("/v1/chat/completions", `{"model": "small", "max_tokens": 5, "messages": [{"role": "user", "content": "Hello."}]}`).Body.String()
	if !strings.Contains(got, "The gateway was restarted or stopped") {
		t.Errorf("got %s, want an error that names the restart", got)
	}
}
