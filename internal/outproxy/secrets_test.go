package outproxy

import (
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	"github.com/creto-systems/creto/internal/redact"
)

const secret = "Zx81-kQ7wLm2-Vt94pRb"

// echo answers with a raw response in which REQUEST stands for the whole request.
func echo(t *testing.T, response string) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		request, _ := httputil.DumpRequest(r, true)
		conn, _, _ := http.NewResponseController(w).Hijack()
		defer conn.Close()
		_, _ = io.WriteString(conn, strings.ReplaceAll(response, "REQUEST", strings.Join(strings.Fields(string(request)), "_")))
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// exchange returns all that a client learns from a request.
func exchange(transport Transport, req *http.Request) string {
	defer transport.CloseIdleConnections()
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return fmt.Sprint(resp.Status, resp.Header, string(body), err)
}

func TestFailuresQuoteNoSecret(t *testing.T) {
	basic := base64.StdEncoding.EncodeToString([]byte("ada:" + secret))
	for place, add := range map[string]func(*http.Request) *http.Request{
		"bearer": func(r *http.Request) *http.Request { r.Header.Set("Authorization", "Bearer "+secret); return r },
		"basic":  func(r *http.Request) *http.Request { r.SetBasicAuth("ada", secret); return r },
		"header": func(r *http.Request) *http.Request { r.Header.Set("X-Vault-Token", secret); return r },
		"query":  func(r *http.Request) *http.Request { r.URL.RawQuery = "apiKey=" + secret; return r },
		"form": func(r *http.Request) *http.Request {
			r, _ = http.NewRequestWithContext(r.Context(), http.MethodPost, r.URL.String(), strings.NewReader("client_secret="+secret))
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			return r
		},
		"path": func(r *http.Request) *http.Request {
			r.URL.Path = "/" + secret
			return r.WithContext(redact.With(r.Context(), redact.InURL(r.URL.String())...))
		},
	} {
		for response, want := range map[string]string{
			"HTTP/1.1 500 REQUEST\r\nX-Echo: REQUEST\r\n\r\nREQUEST":             redact.Mark,
			"HTTP/1.1 307 Moved\r\n\r\nREQUEST":                                  redact.Mark,
			"HTTP/1.1 400 Bad\r\nContent-Length: 9999\r\n\r\nREQUEST and then":   "unexpected EOF",
			"HTTP/1.1 400 Bad\r\nContent-Encoding: br\r\n\r\nREQUEST":            "400 Bad",
			"HTTP/1.1 400 Bad\r\n\r\nREQUEST" + strings.Repeat(" REQUEST", 4000): "larger than",
			"REQUEST\r\n\r\n":                     "malformed HTTP response",
			"HTTP/1.1 200 OK\r\n(REQUEST\r\n\r\n": "malformed HTTP response",
		} {
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, echo(t, response), nil)
			got := exchange(New(&http.Transport{}), add(req))
			if strings.Contains(got, secret[4:]) || strings.Contains(got, basic[8:]) || !strings.Contains(got, want) {
				t.Errorf("%s, %.60q: got %.500s, want %q and no secret", place, response, got, want)
			}
		}
	}
}

func TestSuccessIsUnchanged(t *testing.T) {
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, echo(t, "HTTP/1.1 200 OK\r\n\r\nREQUEST")+"?key="+secret, nil)
	if got := exchange(New(&http.Transport{}), req); !strings.Contains(got, "?key="+secret) {
		t.Errorf("got %s, want the server's bytes", got)
	}
}

func TestProxyCannotQuoteItsPassword(t *testing.T) {
	proxy, _ := url.Parse(echo(t, "HTTP/1.1 403 REQUEST\r\n\r\nREQUEST"))
	proxy.User = url.UserPassword("ada", secret)
	for _, scheme := range []string{"http", "https"} { // the proxy connects to nothing
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, scheme+"://"+proxy.Host, nil)
		if got := exchange(New(&http.Transport{Proxy: http.ProxyURL(proxy)}), req); !strings.Contains(got, "Basic_"+redact.Mark) {
			t.Errorf("%s: got %s, want the proxy's text without the password", scheme, got)
		}
	}
}
