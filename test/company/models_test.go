//go:build linux

package company

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
)

// A modelClient calls models through the gateway, as the providers' libraries do.
type modelClient struct {
	transport http.RoundTripper
	url, key  string // the URL ends in /v1
	session   string
	header    string // NAME: VALUE
}

// modelsAt returns a client that bypasses the load balancer.
func (c *company) modelsAt(h *host, token string) modelClient {
	return modelClient{transport: c.transport, url: "https://" + h.api + "/inference/v1", key: token}
}

// A reply is the gateway's response to a model call.
type reply struct {
	url    string
	status int
	callID string
	body   string
	err    error // if the body broke off
}

func (r reply) String() string {
	return fmt.Sprintf("POST %s: status %d, error %v\n%s", r.url, r.status, r.err, r.body)
}

// want stops the test unless the reply is whole, and has the status and the texts.
func (r reply) want(t testing.TB, status int, texts ...string) reply {
	t.Helper()
	if r.status != status || r.err != nil {
		t.Fatalf("want status %d, got %s", status, r)
	}
	wantText(t, r.body, texts...)
	return r
}

// wantAnswer stops the test unless a model answered.
func (r reply) wantAnswer(t testing.TB) reply {
	t.Helper()
	return r.want(t, http.StatusOK, provider.Word)
}

// claude sends a prompt to Anthropic's model. The options are more fields of the request.
func (m modelClient) claude(t testing.TB, prompt string, options ...object) reply {
	t.Helper()
	return m.post(t, "/messages", request(provider.Claude, prompt, options))
}

// gpt sends a prompt to OpenAI's model.
func (m modelClient) gpt(t testing.TB, prompt string, options ...object) reply {
	t.Helper()
	return m.post(t, "/chat/completions", request(provider.GPT, prompt, options))
}

var streamed = object{"stream": true}

func request(model, prompt string, options []object) object {
	body := object{"model": model, "max_tokens": 1000, "messages": []object{{"role": "user", "content": prompt}}}
	for _, fields := range options {
		maps.Copy(body, fields)
	}
	return body
}

// post repeats a request after status 503, as the libraries do. A node answers so while it starts,
// and on a busy machine while the cluster elects a leader or cannot certify the time.
func (m modelClient) post(t testing.TB, path string, request object) (r reply) {
	t.Helper()
	expect.Eventually(t, "an available gateway", func() error {
		if r = m.postOnce(t, path, request); r.status == http.StatusServiceUnavailable {
			return errors.New(r.String())
		}
		return nil
	})
	return r
}

func (m modelClient) postOnce(t testing.TB, path string, request object) reply {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, m.url+path, bytes.NewReader(marshal(t, request)))
	expect.NoError(t, err)
	req.Header = http.Header{"Authorization": {"Bearer " + m.key}, "Content-Type": {"application/json"}}
	if name, value, ok := strings.Cut(m.header, ": "); ok {
		req.Header.Set(name, value)
	}
	if m.session != "" {
		req.Header.Set("X-Claude-Code-Session-Id", m.session)
	}
	resp, err := m.transport.RoundTrip(req)
	expect.NoError(t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return reply{
		url: m.url + path, status: resp.StatusCode, callID: resp.Header.Get("Creto-Call-Id"),
		body: string(body), err: err,
	}
}

func marshal(t testing.TB, v any) []byte {
	t.Helper()
	data, err := json.Marshal(v)
	expect.NoError(t, err)
	return data
}
