// Package guardrail is a fake guardrail service that speaks LiteLLM's generic guardrail API.
package guardrail

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

const (
	// CardNumber makes the service block a request, with [Reason].
	CardNumber = "4111 1111 1111 1111"
	Reason     = "the prompt has a card number"
	// Crash makes the service fail with status 500.
	Crash = "crash the guardrail"
)

// Start runs the service on loopback until the test ends, and returns its URL.
func Start(t testing.TB) string {
	server := httptest.NewServer(http.HandlerFunc(check))
	t.Cleanup(server.Close)
	return server.URL
}

func check(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	switch {
	case err != nil, bytes.Contains(body, []byte(Crash)):
		w.WriteHeader(http.StatusInternalServerError)
	case bytes.Contains(body, []byte(CardNumber)):
		fmt.Fprintf(w, `{"action": "BLOCKED", "blocked_reason": %q}`, Reason)
	default:
		fmt.Fprint(w, `{"action": "NONE"}`)
	}
}
