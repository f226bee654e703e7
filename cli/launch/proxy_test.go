package launch

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/creto-systems/creto/cli/session"
	"github.com/creto-systems/creto/internal/outproxy"
)

// twoTokens offers a token, and then its replacement or an error.
type twoTokens struct {
	first, second string
	err           error
}

func (t twoTokens) Token(context.Context) (string, error)           { return t.first, nil }
func (t twoTokens) Replace(context.Context, string) (string, error) { return t.second, t.err }

func startProxy(t *testing.T, tokens Tokens, gateway http.HandlerFunc) *Proxy {
	t.Helper()
	server := httptest.NewServer(gateway)
	t.Cleanup(server.Close)
	p, err := StartProxy(t.Context(), server.URL+"/llm/v1", tokens, outproxy.New(&http.Transport{}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.Close() })
	return p
}

func post(t *testing.T, url, header, key string) *http.Response {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader("prompt"))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set(header, key)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	return resp
}

func TestProxy(t *testing.T) {
	refusal := &session.Refusal{Reason: "refused", Fix: "run `creto login`"}
	for name, tt := range map[string]struct {
		tokens            twoTokens
		path, header, key string
		status, calls     int
		want              string
	}{
		"API key":           {twoTokens{first: "good"}, "/messages?beta=true", "X-Api-Key", "KEY", 200, 1, `/llm/v1/messages?beta=true "" prompt`},
		"bearer":            {twoTokens{first: "good"}, "/responses", "Authorization", "Bearer KEY", 200, 1, `/llm/v1/responses "" prompt`},
		"Google key":        {twoTokens{first: "good"}, "/models/m:generateContent", "X-Goog-Api-Key", "KEY", 200, 1, `/llm/v1/models/m:generateContent "" prompt`},
		"escaped ARN":       {twoTokens{first: "good"}, "/model/arn%3Aa%2Fb/converse", "X-Api-Key", "KEY", 200, 1, `/model/arn%3Aa%2Fb/converse "" prompt`},
		"parent path":       {twoTokens{first: "good"}, "/../%2e%2e/admin", "X-Api-Key", "KEY", 200, 1, `/llm/admin "" prompt`},
		"wrong key":         {twoTokens{first: "good"}, "/responses", "Authorization", "Bearer good", 401, 0, "creto run"},
		"no key":            {twoTokens{first: "good"}, "/responses", "Accept", "KEY", 401, 0, "creto run"},
		"replaced token":    {twoTokens{"old", "good", nil}, "/messages", "X-Api-Key", "KEY", 200, 2, "prompt"},
		"two rejections":    {twoTokens{"old", "bad", nil}, "/messages", "X-Api-Key", "KEY", 401, 2, "the gateway's reason"},
		"no replacement":    {twoTokens{"old", "old", nil}, "/messages", "X-Api-Key", "KEY", 401, 1, "the gateway's reason"},
		"Anthropic refusal": {twoTokens{"old", "", refusal}, "/messages", "X-Api-Key", "KEY", 401, 1, "run `creto login`.\",\"type\":\"authentication_error\"},\"type\":\"error\"}"},
		"OpenAI refusal":    {twoTokens{"old", "", refusal}, "/responses", "X-Api-Key", "KEY", 401, 1, "run `creto login`.\",\"param\":null"},
		"outage":            {twoTokens{"old", "", errors.New("down")}, "/responses", "X-Api-Key", "KEY", 503, 1, "token_unavailable"},
	} {
		t.Run(name, func(t *testing.T) {
			var calls atomic.Int32
			p := startProxy(t, tt.tokens, func(w http.ResponseWriter, r *http.Request) {
				if calls.Add(1); r.Header.Get("Authorization") != "Bearer good" {
					http.Error(w, "the gateway's reason", http.StatusUnauthorized)
					return
				}
				body, _ := io.ReadAll(r.Body)
				fmt.Fprintf(w, "%s %q %s", r.RequestURI, r.Header.Get("X-Api-Key")+r.Header.Get("X-Goog-Api-Key"), body)
			})
			resp := post(t, p.Gateway.URL+tt.path, tt.header, strings.Replace(tt.key, "KEY", p.Gateway.Token, 1))
			body, _ := io.ReadAll(resp.Body)
			if resp.StatusCode != tt.status || int(calls.Load()) != tt.calls || !strings.Contains(string(body), tt.want) {
				t.Errorf("got %d after %d calls: %s; want %d after %d: %s", resp.StatusCode, calls.Load(), body, tt.status, tt.calls, tt.want)
			}
		})
	}
}

func TestProxyStreamsAndCancels(t *testing.T) {
	ended := make(chan struct{})
	p := startProxy(t, twoTokens{first: "good"}, func(w http.ResponseWriter, r *http.Request) {
		defer close(ended)
		_, _ = io.Copy(io.Discard, r.Body)
		fmt.Fprintln(w, "first event")
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	})
	resp := post(t, p.Gateway.URL+"/messages", "X-Api-Key", p.Gateway.Token)
	if line, err := bufio.NewReader(resp.Body).ReadString('\n'); line != "first event\n" {
		t.Errorf("got %q, %v, want the first event before the call ends", line, err)
	}
	resp.Body.Close()
	<-ended
}

func TestRelayAPI(t *testing.T) {
	api := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.URL.Path, " ", r.Header.Get("Authorization"))
	}))
	defer api.Close()
	list, err := RelayAPI(t.Context(), api.URL+"/creto/v1, http://127.0.0.1:1", api.Client().Transport)
	relay, plain, _ := strings.Cut(list, ",")
	if err != nil || plain != "http://127.0.0.1:1" {
		t.Fatalf("got %q, %v, want the http URL unchanged", list, err)
	}
	if body, _ := io.ReadAll(post(t, relay+"/v1/usage", "Authorization", "Bearer own").Body); string(body) != "/creto/v1/usage Bearer own" {
		t.Errorf("got %q, want the request with the caller's own token", body)
	}
}

func TestProxyRequiresUnsupervised(t *testing.T) {
	for _, c := range []struct {
		header             string // empty for a response from a proxy
		required, withheld bool
	}{{"true", true, true}, {"false", true, false}, {"", true, false}, {"true", false, false}} {
		var calls atomic.Int32
		p := startProxy(t, StaticToken("token"), func(w http.ResponseWriter, _ *http.Request) {
			calls.Add(1)
			w.Header().Set("Creto-Supervised", c.header)
			fmt.Fprint(w, "tool_use")
		})
		if c.required {
			p.RequireUnsupervised()
		}
		want := "tool_use"
		if c.withheld {
			want = "hook_missing"
		}
		body, err := io.ReadAll(post(t, p.Gateway.URL+"/messages", "X-Api-Key", p.Gateway.Token).Body)
		if got := string(body); err != nil || !strings.Contains(got, want) || c.withheld && strings.Contains(got, "tool_use") {
			t.Errorf("%+v: got %q, %v, want %s", c, got, err, want)
		}
		post(t, p.Gateway.URL+"/messages", "X-Api-Key", p.Gateway.Token)
		if forwarded := calls.Load() == 2; forwarded == c.withheld {
			t.Errorf("%+v: got forwarded = %t for a second call, want %t", c, forwarded, !c.withheld)
		}
	}
}
