//go:build linux

package company

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
)

// A quoter stands in front of a service. While it has a failure, it answers in the service's place and
// quotes the request.
type quoter struct {
	url     string
	failure atomic.Pointer[failure]
	quoted  atomic.Int64 // requests
}

// A failure answers the requests whose body contains a text.
type failure struct {
	name, trigger string
	answer        func(w http.ResponseWriter, r *http.Request, quote string)
}

func startQuoter(t testing.TB, service string) *quoter {
	target, err := url.Parse(service)
	expect.NoError(t, err)
	forward := &httputil.ReverseProxy{FlushInterval: -1, Rewrite: func(r *httputil.ProxyRequest) {
		_, r.Out.URL.Path, _ = strings.Cut(r.In.URL.Path, "/service") // a key can come before it
		r.Out.URL.RawPath, r.Out.URL.RawQuery = "", ""
		r.SetURL(target)
	}}
	q := new(quoter)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !q.serve(w, r) {
			forward.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	q.url = server.URL
	return q
}

// serve reports whether it has answered the request.
func (q *quoter) serve(w http.ResponseWriter, r *http.Request) bool {
	body, _ := io.ReadAll(r.Body) // the service reports a broken request
	r.Body = io.NopCloser(bytes.NewReader(body))
	f := q.failure.Load()
	if f == nil || !bytes.Contains(body, []byte(f.trigger)) {
		return false
	}
	q.quoted.Add(1)
	// Servers reformat what they quote, so the body comes in lower case and without its spaces too.
	head := fmt.Sprint(r.RequestURI, " ", r.Header)
	reformatted := strings.ToLower(strings.ReplaceAll(f.trigger, " ", ""))
	f.answer(w, r, strings.Join([]string{reformatted, head, string(body), url.QueryEscape(head), base64.StdEncoding.EncodeToString([]byte(head))}, " "))
	return true
}

// failures returns the ways in which a server quotes a request that contains trigger.
func failures(trigger string) (all []*failure) {
	add := func(name string, answer func(http.ResponseWriter, *http.Request, string)) {
		all = append(all, &failure{name, trigger, answer})
	}
	// errorBody is an error of the model providers, of JSON-RPC and of a guardrail at once.
	errorBody := func(r *http.Request, quote string) string {
		var request struct{ ID any }
		_ = json.NewDecoder(r.Body).Decode(&request) // only JSON-RPC has an ID
		text, _ := json.Marshal(object{
			"type": "error", "jsonrpc": "2.0", "id": request.ID, "error": object{"type": "api_error", "code": -32000, "message": quote},
			"action": "BLOCKED", "blocked_reason": quote,
		})
		return strings.ReplaceAll(string(text), "/", `\/`)
	}
	for _, status := range []int{200, 400, 401, 403, 404, 429, 500, 502} {
		add(fmt.Sprint("status ", status), func(w http.ResponseWriter, r *http.Request, quote string) {
			w.Header().Set("Content-Type", "application/json")
			w.Header().Set("WWW-Authenticate", fmt.Sprintf("Bearer error_description=%q", quote))
			w.WriteHeader(status)
			fmt.Fprint(w, errorBody(r, quote))
		})
	}
	for _, status := range []int{200, 400, 404} {
		add(fmt.Sprint("a page with status ", status), func(w http.ResponseWriter, _ *http.Request, quote string) {
			w.Header().Set("Content-Type", "text/html")
			w.WriteHeader(status)
			fmt.Fprintf(w, "<pre>Cannot POST %s</pre>\n\n", html.EscapeString(quote))
		})
	}
	add("an event", func(w http.ResponseWriter, r *http.Request, quote string) {
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprintf(w, "data: %s\n\n", errorBody(r, quote))
	})
	add("a redirect", func(w http.ResponseWriter, r *http.Request, _ string) {
		http.Redirect(w, r, "http://"+r.Host+"/moved"+r.RequestURI, http.StatusPermanentRedirect)
	})
	add("no HTTP", func(w http.ResponseWriter, _ *http.Request, quote string) {
		if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
			fmt.Fprint(conn, strings.ReplaceAll(quote, " ", "_"), "\r\n\r\n")
			_ = conn.Close()
		}
	})
	return all
}

// refusalOfClient is a token endpoint's error.
func refusalOfClient(w http.ResponseWriter, r *http.Request, _ string) {
	_, password, _ := r.BasicAuth()
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(http.StatusUnauthorized)
	_ = json.NewEncoder(w).Encode(object{"error": "invalid_client", "error_description": "wrong " + password + " " + r.PostFormValue("client_secret")})
}
