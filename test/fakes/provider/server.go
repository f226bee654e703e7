package provider

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/creto-systems/creto/test/internal/cloud"
)

// Options configure a server.
type Options struct {
	Addr string // default: a free port on 127.0.0.1
	Key  string // if set, requests need it as a bearer token, x-api-key or api-key
	// KeepRequests stores each request's headers and body in its [Call]. Those of a gateway's probe
	// are always stored, so that a load test can tell it from other calls.
	KeepRequests bool
	// Cloud issues the credentials that the cloud routes accept, besides Key.
	Cloud *cloud.Server
}

// A Call is one request to a model API, billed or not.
type Call struct {
	RequestID string `json:"request_id"` // the x-request-id or request-id header of the response
	// API is chat, responses, embeddings, messages, converse or generate_content. The names of
	// token counts end in _tokens.
	API      string `json:"api"`
	Platform string `json:"platform,omitempty"` // of a cloud route
	Model    string `json:"model"`              // the name in the price list
	Stream   bool   `json:"stream"`
	Tag      string `json:"tag,omitempty"`
	Status   int    `json:"status"`
	Tokens   Tokens `json:"tokens"`
	Cost     int64  `json:"cost"` // billionths of a dollar
	// Paused means that the response is waiting for [Server.Release].
	Paused bool `json:"paused,omitempty"`
	// Disconnected means that the client left during a pause or delay.
	Disconnected bool `json:"disconnected,omitempty"`

	Error      string           `json:"-"` // the message of an error response
	Credential cloud.Credential `json:"-"`
	Header     http.Header      `json:"-"`
	Body       []byte           `json:"-"`
}

// A Bill lists a server's calls in order of arrival.
type Bill struct {
	Requests int    `json:"requests"`
	Total    int64  `json:"total"` // billionths of a dollar
	TotalUSD string `json:"total_usd"`
	Calls    []Call `json:"calls,omitempty"`
}

// Server is a running provider. Its methods are safe for concurrent use.
type Server struct {
	// URL is the base URL for OpenAI clients. It ends in /v1, which Anthropic clients add themselves.
	URL string

	http  *http.Server
	id    string // makes IDs unique among servers
	keep  bool
	cloud *cloud.Server

	mu        sync.Mutex
	key       string
	script    Script
	plan      Plan
	calls     []Call
	total     int64
	pauses    map[string]chan struct{} // closed by Release
	responses map[string]int64         // tokens of each conversation that previous_response_id can name
	reasoning map[string]int64         // tokens of each stored reasoning item
}

// Start starts a server. The caller must close it.
func Start(o Options) (*Server, error) {
	if o.Addr == "" {
		o.Addr = "127.0.0.1:0"
	}
	l, err := net.Listen("tcp", o.Addr)
	if err != nil {
		return nil, fmt.Errorf("start fake provider: %w", err)
	}
	s := &Server{
		URL: "http://" + l.Addr().String() + "/v1", id: strings.ToLower(rand.Text()[:8]), keep: o.KeepRequests, key: o.Key, cloud: o.Cloud,
		pauses: map[string]chan struct{}{}, responses: map[string]int64{}, reasoning: map[string]int64{},
	}
	mux := http.NewServeMux()
	mux.Handle("POST /v1/chat/completions", s.handler("chat", (*exchange).chat))
	mux.Handle("POST /v1/responses", s.handler("responses", (*exchange).responses))
	mux.Handle("POST /v1/embeddings", s.handler("embeddings", (*exchange).embeddings))
	mux.Handle("POST /v1/messages", s.handler("messages", (*exchange).messages))
	mux.Handle("POST /v1/messages/count_tokens", s.handler("count_tokens", (*exchange).countTokens))
	mux.Handle("POST /v1/responses/input_tokens", s.handler("input_tokens", (*exchange).countTokens))
	mux.HandleFunc("POST /model/{model}/{operation}", s.bedrock)
	for _, version := range []string{"v1", "v1beta1"} {
		mux.HandleFunc("POST /"+version+"/projects/{project}/locations/{location}/publishers/{publisher}/models/{call}", s.google)
	}
	mux.HandleFunc("POST /v1/models/{call}", s.google)
	mux.HandleFunc("POST /v1beta/models/{call}", s.google)
	mux.Handle("POST /openai/v1/chat/completions", s.azure("chat", (*exchange).azureChat))
	mux.Handle("POST /openai/deployments/{deployment}/chat/completions", s.azure("chat", (*exchange).azureChat))
	mux.Handle("POST /openai/v1/responses", s.azure("responses", (*exchange).responses))
	mux.Handle("POST /openai/v1/embeddings", s.azure("embeddings", (*exchange).embeddings))
	mux.HandleFunc("GET /bill", func(w http.ResponseWriter, r *http.Request) {
		bill := s.Bill()
		if r.FormValue("calls") == "false" {
			bill.Calls = nil
		}
		writeJSON(w, http.StatusOK, bill)
	})
	mux.HandleFunc("GET /prices", func(w http.ResponseWriter, _ *http.Request) {
		writeJSON(w, http.StatusOK, json.RawMessage(FullPriceList()))
	})
	mux.HandleFunc("POST /release/{name}", func(_ http.ResponseWriter, r *http.Request) { s.Release(r.PathValue("name")) })
	mux.HandleFunc("POST /script", s.postScript)
	s.http = &http.Server{Handler: mux, ReadHeaderTimeout: time.Minute}
	go func() { _ = s.http.Serve(l) }() // returns when Close is called
	return s, nil
}

// Close stops the server and closes its connections. The bill stays readable.
func (s *Server) Close() { _ = s.http.Close() }

// SetKey replaces the required key.
func (s *Server) SetKey(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.key = key
}

// SetScript replaces the script that applies to every request.
func (s *Server) SetScript(script Script) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.script = script
}

// A Plan chooses the script for a request, as a model chooses its next step. It is called
// concurrently, and not for token counts.
type Plan func(api string, body []byte) Script

// SetPlan makes a plan take the place of the server's script.
func (s *Server) SetPlan(plan Plan) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.plan = plan
}

func (s *Server) postScript(w http.ResponseWriter, r *http.Request) {
	text, err := io.ReadAll(io.LimitReader(r.Body, 4096))
	var script Script
	if err == nil {
		script, err = ParseScript(Script{}, string(text))
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	s.SetScript(script)
}

// Release continues all current and future requests that pause under a name.
func (s *Server) Release(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.pauseLocked(name):
	default:
		close(s.pauses[name])
	}
}

func (s *Server) pauseLocked(name string) chan struct{} {
	if s.pauses[name] == nil {
		s.pauses[name] = make(chan struct{})
	}
	return s.pauses[name]
}

// Bill returns a copy of the bill.
func (s *Server) Bill() Bill {
	s.mu.Lock()
	defer s.mu.Unlock()
	return Bill{Requests: len(s.calls), Total: s.total, TotalUSD: Dollars(s.total), Calls: slices.Clone(s.calls)}
}

// record adds a call to the bill, sets its request ID and returns its position.
func (s *Server) record(c *Call) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	c.RequestID = fmt.Sprintf("req_%s%d", s.id, len(s.calls)+1)
	s.calls, s.total = append(s.calls, *c), s.total+c.Cost
	return len(s.calls) - 1
}
