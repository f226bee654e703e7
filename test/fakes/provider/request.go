package provider

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
)

const (
	defaultOutput   = 16
	maxRequestBytes = 64 << 20
)

// request has the fields that the server reads from any API's request.
type request struct {
	Model         string `json:"model"`
	Stream        bool   `json:"stream"`
	StreamOptions struct {
		IncludeUsage bool `json:"include_usage"`
	} `json:"stream_options"`
	N                   int64  `json:"n"`
	MaxTokens           int64  `json:"max_tokens"`
	MaxCompletionTokens int64  `json:"max_completion_tokens"`
	MaxOutputTokens     int64  `json:"max_output_tokens"`
	PreviousResponseID  string `json:"previous_response_id"`
	EncodingFormat      string `json:"encoding_format"`
	Messages            any    `json:"messages"`
	Input               any    `json:"input"`
	System              any    `json:"system"`
	Instructions        any    `json:"instructions"`
	Tools               any    `json:"tools"`
}

// handler serves an API at its vendor's own path.
func (s *Server) handler(api string, respond func(*exchange)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) { s.serve(w, r, route{api: api, respond: respond}) }
}

// serve validates, bills and answers a request.
func (s *Server) serve(w http.ResponseWriter, r *http.Request, rt route) {
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRequestBytes))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	x := &exchange{server: s, w: w, r: r, route: rt, call: Call{API: rt.api, Platform: rt.platform}}
	status, message := x.parse(body)
	x.call.Model, x.call.Stream, x.call.Tag = cmp.Or(x.call.Model, x.req.Model), x.req.Stream, x.script.Tag
	x.call.Status, x.call.Error = status, message
	if status == http.StatusOK || x.script.Billed && status == int(x.script.Status) {
		x.count()
	}
	if s.keep || bytes.Contains(body, []byte(`"Say OK."`)) {
		x.call.Header, x.call.Body = r.Header.Clone(), body
	}
	x.index = s.record(&x.call)
	switch {
	case rt.platform == Bedrock:
		w.Header().Set("X-Amzn-Requestid", x.call.RequestID)
	case x.anthropic():
		w.Header().Set("Request-Id", x.call.RequestID)
	case rt.platform == "" || rt.platform == Azure: // Gemini has only the responseId in the body
		w.Header().Set("X-Request-Id", x.call.RequestID)
	}
	if status != http.StatusOK || !x.req.Stream {
		x.delay()
		x.interrupt()
	}
	if status == http.StatusOK {
		rt.respond(x)
		return
	}
	if x.script.Location != "" {
		w.Header().Set("Location", x.script.Location)
	}
	x.writeError(status, message)
}

// parse reads the request and its script, and returns the response's status and error message.
func (x *exchange) parse(body []byte) (status int, message string) {
	s, req, header := x.server, &x.req, x.r.Header
	direct := x.route.platform == ""
	var jsonErr error
	if direct {
		jsonErr = json.Unmarshal(body, req)
	} else if status, message := x.openEnvelope(body); status != http.StatusOK {
		return status, message
	}
	s.mu.Lock()
	key, script, plan := s.key, s.script, s.plan
	_, stored := s.responses[req.PreviousResponseID]
	s.mu.Unlock()
	if plan != nil && !x.counting() {
		script = plan(x.call.API, body)
	}
	var scriptErr error
	x.script, scriptErr = requestScript(script, body)
	got := cmp.Or(header.Get("X-Api-Key"), header.Get("Api-Key"), strings.TrimPrefix(header.Get("Authorization"), "Bearer "))
	switch {
	case direct && key != "" && got != key:
		// Quoting the key lets tests check that a gateway does not pass it on.
		return http.StatusUnauthorized, "Incorrect API key provided: " + got
	case jsonErr != nil:
		return http.StatusBadRequest, "invalid JSON: " + jsonErr.Error()
	case scriptErr != nil:
		return http.StatusBadRequest, scriptErr.Error()
	case req.Model == "" || req.Messages == nil && req.Input == nil:
		return http.StatusBadRequest, "model and a prompt are required"
	case min(req.N, req.MaxTokens, req.MaxCompletionTokens, req.MaxOutputTokens) < 0 || req.N > 128:
		return http.StatusBadRequest, "n or the output limit is out of range"
	case direct && x.anthropic() && header.Get("Anthropic-Version") == "":
		return http.StatusBadRequest, "anthropic-version: header is required"
	case x.call.API == "messages" && req.MaxTokens == 0:
		return http.StatusBadRequest, "max_tokens: Field required"
	case req.PreviousResponseID != "" && !stored:
		return http.StatusBadRequest, fmt.Sprintf("Previous response with id '%s' not found.", req.PreviousResponseID)
	case x.script.Status != 0:
		return int(x.script.Status), "scripted error"
	}
	return http.StatusOK, ""
}

// count decides the call's tokens and cost.
func (x *exchange) count() {
	req, script := &x.req, &x.script
	x.input = cmp.Or(script.Input, (promptBytes([]any{req.Messages, req.Input, req.System, req.Instructions})+3)/4)
	if _, coding := findCodingModel(x.call.Model); coding {
		x.input = cmp.Or(script.Input, x.conversationTokens())
	}
	if x.counting() {
		return
	}
	t := Tokens{Input: x.input}
	if x.call.API != "embeddings" {
		t.CacheRead = min(script.CacheRead, t.Input)
		if x.call.API != "generate_content" {
			t.CacheWrite = min(script.CacheWrite, t.Input-t.CacheRead)
		}
		t.Input -= t.CacheRead + t.CacheWrite
		t.Output = cmp.Or(script.Output, defaultOutput)
		if limit := x.limit(); limit > 0 && limit < t.Output {
			t.Output, x.truncated = limit, true
		}
		x.chunks = cmp.Or(script.Chunks, t.Output)
		if script.Text != "" || script.Arguments != "" || script.Code != "" {
			x.chunks = 1
		}
		x.thinking = min(script.Thinking, t.Output)
		t.Output *= max(req.N, 1)
	}
	x.call.Tokens, x.call.Cost = t, Cost(x.call.Model, t)
}

// limit returns the output limit that the server honors, or 0.
func (x *exchange) limit() int64 {
	switch {
	case x.script.Ignore == "limit":
		return 0
	case x.call.API == "responses":
		return x.req.MaxOutputTokens
	case x.call.API == "chat" && x.script.Ignore != "max_completion_tokens":
		return cmp.Or(x.req.MaxCompletionTokens, x.req.MaxTokens)
	}
	return x.req.MaxTokens
}

// promptBytes returns the length of the text in a prompt. A token ID counts as four bytes.
func promptBytes(v any) (n int64) {
	switch v := v.(type) {
	case string:
		return int64(len(v))
	case float64:
		return 4
	case []any:
		for _, item := range v {
			n += promptBytes(item)
		}
	case map[string]any:
		return promptBytes(v["content"]) + promptBytes(v["text"])
	}
	return n
}
