package gateway

import (
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestFreedBodyIsErasedAndUnreadable(t *testing.T) {
	var buffers requestBuffers
	body := append(buffers.get(firstBuffer), "a secret prompt"...)
	req := httptest.NewRequest(http.MethodPost, "/", nil)
	buffers.protect(req, body)
	if got, err := io.ReadAll(req.Body); err != nil || string(got) != "a secret prompt" {
		t.Errorf("before free: got %q and %v, want the prompt", got, err)
	}
	retry, err := req.GetBody()
	check(t, err)
	buffers.free()
	if got, err := io.ReadAll(retry); err == nil || len(got) > 0 {
		t.Errorf("after free: got %q and %v, want only an error", got, err)
	}
	if rest := strings.Trim(string(body), "\x00"); rest != "" {
		t.Errorf("got %q in the freed buffer, want zeros", rest)
	}
}

func TestEverySettlementHasThePromptDigest(t *testing.T) {
	closed := httptest.NewServer(nil)
	closed.Close()
	for name, c := range map[string]struct {
		endpoint         string
		provider, caller int // statuses
	}{
		"success":       {"ENDPOINT", 200, 200},
		"error":         {"ENDPOINT", 500, 500},
		"no connection": {"url: '" + closed.URL + "'", 0, 502},
	} {
		h := newHarness(t, "deployments: [{name: d, model: m, "+c.endpoint+"}]", []string{"m"},
			respondWithStatus(c.provider, `{"usage":{"prompt_tokens":1,"completion_tokens":1}}`))
		// The padding is not part of the prompt, so the calls need no token counts. The last call reuses buffers.
		for i, size := range []int{10, 100_000, 70_000} {
			body := `{"model":"d","max_tokens":1,"messages":[],"user":"` + strings.Repeat("abc"[i:i+1], size) + `"}`
			if c.caller == 500 && i > 0 { // a failure pauses the deployment
				break
			}
			w := h.call("/v1/chat/completions", body)
			salt, err := hex.DecodeString(w.Header().Get("Creto-Salt"))
			check(t, err)
			if w.Code != c.caller || len(h.settled) != 1 {
				t.Fatalf("%s, %d bytes: got status %d and %d settlements, want %d and 1", name, size, w.Code, len(h.settled), c.caller)
			}
			if got, want := h.settled[0].Prompt, sha256.Sum256(append(salt, body...)); got != want {
				t.Errorf("%s, %d bytes: got digest %x, want %x", name, size, got, want)
			}
			if c.provider != 0 && h.received[0].body != strings.Replace(body, `"d"`, `"m"`, 1) {
				t.Errorf("%s, %d bytes: the provider got another body", name, size)
			}
		}
	}
}
