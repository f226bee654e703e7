package provider

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"
)

func start(t *testing.T) *Server {
	t.Helper()
	s, err := Start(Options{Key: "key"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	return s
}

func post(t *testing.T, s *Server, path, body string) *http.Response {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, s.URL+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer key")
	req.Header.Set("Anthropic-Version", "2023-06-01")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	return resp
}

func TestBill(t *testing.T) {
	s := start(t)
	prompt := func(script string) string { return `"messages":[{"role":"user","content":"[[fake ` + script + `]]"}]}` }
	for i, c := range []struct {
		path, body, contains string
		cost                 int64
	}{
		{"/chat/completions", `{"model":"fake-large","messages":[{"role":"user","content":"12345678"}]}`, `"completion_tokens":16`, 2*3000 + 16*15000},
		{"/chat/completions", `{"model":"fake-large","n":2,"max_completion_tokens":5,` + prompt("input=1"), `"length"`, 3000 + 10*15000},
		{"/chat/completions", `{"model":"fake-large","max_completion_tokens":5,` + prompt("input=1 ignore=max_completion_tokens"), `"stop"`, 3000 + 16*15000},
		{"/chat/completions", `{"model":"fake-large",` + prompt("status=429"), `"rate_limit_error"`, 0},
		{"/chat/completions", `{"model":"fake-large",` + prompt("colour=red"), `unknown script setting`, 0},
		{"/responses", `{"model":"fake-long","stream":true,"input":"[[fake input=200001 output=1]]"}`, "event: response.completed", 200001*2000 + 7500},
		{"/embeddings", `{"model":"fake-embed","input":["abcd","efgh"]}`, `"index":1`, 2 * 20},
		{"/messages", `{"model":"fake-large","max_tokens":9,"stream":true,` + prompt("input=10 cache_read=4 cache_write=5"), `"output_tokens":9`, 3000 + 4*300 + 5*3750 + 9*15000},
		{"/messages/count_tokens", `{"model":"fake-large",` + prompt("input=7"), `{"input_tokens":7}`, 0},
	} {
		body, err := io.ReadAll(post(t, s, c.path, c.body).Body)
		if err != nil || !strings.Contains(string(body), c.contains) {
			t.Errorf("%s: got %s (%v), want %s in it", c.body, body, err, c.contains)
		}
		if got := s.Bill().Calls[i].Cost; got != c.cost {
			t.Errorf("%s: got cost %d, want %d", c.body, got, c.cost)
		}
	}
}

func TestAbandonedStreamIsBilled(t *testing.T) {
	s := start(t)
	resp := post(t, s, "/responses", `{"model":"fake-large","stream":true,"input":"[[fake input=1 output=100 pause=p]]"}`)
	for lines := bufio.NewScanner(resp.Body); !strings.Contains(lines.Text(), Word); {
		if !lines.Scan() {
			t.Fatal("the stream ended before its first word")
		}
	}
	resp.Body.Close()
	for deadline := time.Now().Add(time.Minute); !s.Bill().Calls[0].Disconnected; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the server did not notice the disconnect")
		}
	}
	if got, want := s.Bill().Total, int64(3000+100*15000); got != want {
		t.Errorf("got total %d, want %d", got, want)
	}
}

func FuzzRequestScript(f *testing.F) {
	f.Add([]byte("hello [[fake input=1 delay=1s usage=final billed=true status=503]]"))
	f.Add([]byte("[[fake output=-1"))
	f.Fuzz(func(t *testing.T, body []byte) {
		s, _ := requestScript(Script{}, body)
		if min(s.Input, s.CacheRead, s.CacheWrite, s.Output, s.Chunks) < 0 {
			t.Errorf("got a negative count: %+v", s)
		}
	})
}
