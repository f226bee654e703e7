package gateway

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
)

// The paths of the model APIs, below the base URL.
const (
	chat        = "/chat/completions"
	responses   = "/responses"
	embeddings  = "/embeddings"
	messages    = "/messages"
	countTokens = "/messages/count_tokens"
)

// textAPIs generate text and can stream it.
var textAPIs = []string{chat, responses, messages}

// request describes a call. The zero value is a plain Chat call of provider.Large.
type request struct {
	method string // default: POST
	api    string
	model  string
	stream bool
	limit  int    // output limit; 0 means 100, and a negative value omits it
	script string // for the provider
	size   int    // pads the prompt to this many bytes
	fields object // added to the body
	header map[string]string
	body   string // replaces the whole body
}

func (r request) path() string {
	if r.api == "" {
		return chat
	}
	return r.api
}

func (r request) anthropic() bool { return strings.HasPrefix(r.api, messages) }

func (r request) encode() []byte {
	if r.body != "" {
		return []byte(r.body)
	}
	prompt := promptMarker + " [[fake " + r.script + "]]"
	prompt += strings.Repeat("x", max(0, r.size-len(prompt)))
	body := object{"model": provider.Large}
	if r.model != "" {
		body["model"] = r.model
	}
	if r.api == responses || r.api == embeddings {
		body["input"] = prompt
	} else {
		body["messages"] = []object{{"role": "user", "content": prompt}}
	}
	if r.limit == 0 {
		r.limit = 100
	}
	if field, ok := map[string]string{chat: "max_completion_tokens", responses: "max_output_tokens", messages: "max_tokens"}[r.path()]; ok && r.limit > 0 {
		body[field] = r.limit
	}
	if r.stream {
		body["stream"] = true
	}
	maps.Copy(body, r.fields)
	text, err := json.Marshal(body)
	if err != nil {
		panic(err)
	}
	return text
}

var httpClient = &http.Client{
	Timeout:       patience,
	Transport:     &http.Transport{MaxIdleConnsPerHost: 64},
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

// reply is a response and the part of its body that has been read.
type reply struct {
	*http.Response
	request request
	body    []byte
}

// open sends a request and returns when the headers arrive. It is safe for concurrent use.
func (g *gateway) open(ctx context.Context, a *agent, r request) (*reply, error) {
	method := r.method
	if method == "" {
		method = http.MethodPost
	}
	req, err := http.NewRequestWithContext(ctx, method, g.ready.Load().InferenceURL+r.path(), bytes.NewReader(r.encode()))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	if r.anthropic() {
		req.Header.Set("X-Api-Key", a.token)
		req.Header.Set("Anthropic-Version", "2023-06-01")
	} else {
		req.Header.Set("Authorization", "Bearer "+a.token)
	}
	for name, value := range r.header {
		req.Header.Set(name, value)
	}
	resp, err := httpClient.Do(req)
	if err != nil {
		return nil, err
	}
	return &reply{Response: resp, request: r}, nil
}

// finish reads the rest of the body.
func (r *reply) finish() error {
	defer r.Body.Close()
	rest, err := io.ReadAll(r.Body)
	r.body = append(r.body, rest...)
	return err
}

// try makes a whole call. It is safe for concurrent use.
func (g *gateway) try(ctx context.Context, a *agent, r request) (*reply, error) {
	reply, err := g.open(ctx, a, r)
	if err != nil {
		return nil, err
	}
	return reply, reply.finish()
}

func (g *gateway) send(a *agent, r request) *reply {
	g.s.t.Helper()
	reply, err := g.try(g.s.t.Context(), a, r)
	must(g.s.t, err)
	return reply
}

// succeed makes a call that must get status 200.
func (g *gateway) succeed(a *agent, r request) *reply {
	g.s.t.Helper()
	reply := g.send(a, r)
	if reply.StatusCode != http.StatusOK {
		g.s.t.Fatalf("%s: got %s, want status 200", r.path(), reply)
	}
	return reply
}

// fail makes a call that must get an error in its API's format, and returns the response.
func (g *gateway) fail(a *agent, r request, status int, code string) *reply {
	g.s.t.Helper()
	reply := g.send(a, r)
	if reply.StatusCode != status || reply.errorCode() != code {
		g.s.t.Errorf("%s %.200s: got %s, want status %d with code %s", r.path(), r.encode(), reply, status, code)
	}
	checkNoSecretsIn(g.s.t, "the error", reply.body)
	return reply
}

// startStream opens a stream that the provider pauses after its first word, and reads that word.
// It would hang if the gateway buffered the stream. Release(pause) continues it.
func (g *gateway) startStream(a *agent, r request, pause string) *reply {
	t := g.s.t
	t.Helper()
	r.stream, r.script = true, r.script+" pause="+pause
	reply, err := g.open(t.Context(), a, r)
	must(t, err)
	t.Cleanup(func() { _ = reply.Body.Close() })
	for buf := make([]byte, 4096); reply.words() == 0; {
		n, err := reply.Body.Read(buf)
		if reply.body = append(reply.body, buf[:n]...); err != nil {
			t.Fatalf("the stream ended before its first word: %v: %s", err, reply)
		}
	}
	return reply
}

// finishStream reads a stream to its end, which must be its API's final event.
func (r *reply) finishStream(t *testing.T) {
	t.Helper()
	if err := r.finish(); err != nil || !r.complete() {
		t.Fatalf("got an incomplete stream (%v): %s", err, r)
	}
}

func (r *reply) complete() bool {
	last := map[string]string{chat: "data: [DONE]", responses: "event: response.completed", messages: "event: message_stop"}
	return !r.request.stream || bytes.Contains(r.body, []byte(last[r.request.path()]))
}

func (r *reply) words() int { return bytes.Count(r.body, []byte(provider.Word)) }

func (r *reply) String() string { return fmt.Sprintf("status %d %.1000s", r.StatusCode, r.body) }

// callID returns the ledger's ID of the call, or 0.
func (r *reply) callID() uint64 {
	id, _ := strconv.ParseUint(r.Header.Get("Creto-Call-Id"), 10, 64)
	return id
}

// errorCode returns the gateway's error code, or "" unless the body is an error in the format of
// the request's API.
func (r *reply) errorCode() string {
	var body struct {
		Type  string
		Error struct {
			Type, Message, Code string
			Details             struct{ Code string }
		}
	}
	e := &body.Error
	switch {
	case json.Unmarshal(r.body, &body) != nil || e.Type == "" || e.Message == "" || !strings.HasPrefix(r.Header.Get("Content-Type"), "application/json"):
		return ""
	case !r.request.anthropic():
		return e.Code
	case body.Type == "error" && strings.HasPrefix(e.Message, e.Details.Code):
		return e.Details.Code
	}
	return ""
}
