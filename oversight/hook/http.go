package hook

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/creto-systems/creto/oversight/toolcheck"
)

// Limits of one Server. Its client is not trusted.
const (
	maxHTTPEvent      = 16 << 20
	maxParallelEvents = 16
)

// Server answers Claude Code's HTTP hook for an agent that runs elsewhere, with nobody watching.
type Server struct {
	hook  Hook
	slots chan struct{}
}

// NewServer returns a server that keeps its state in the checker's directory.
func NewServer(checker *toolcheck.Checker) *Server {
	return &Server{
		hook: Hook{
			Client: Claude, Wait: Claude.DefaultWait(), StateDir: checker.StateDir, Attended: "0", remote: true,
			Connect: func(context.Context) (*toolcheck.Checker, error) { return checker, nil },
		},
		slots: make(chan struct{}, maxParallelEvents),
	}
}

type gatewayServersKey struct{}

// WithGatewayServers returns a request whose event a Server handles with [Hook.GatewayServers].
func WithGatewayServers(r *http.Request, servers []string) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), gatewayServersKey{}, strings.Join(servers, ",")))
}

// ServeHTTP handles one event. The client must be set to block a call on any status but 200.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPost || r.URL.Path != "/"+string(Claude) {
		http.Error(w, "post hook events to /"+string(Claude), http.StatusNotFound)
		return
	}
	select {
	case s.slots <- struct{}{}:
		defer func() { <-s.slots }()
	case <-r.Context().Done():
		http.Error(w, "too many tool calls are waiting", http.StatusServiceUnavailable)
		return
	}
	e, err := readEvent(r.Body, maxHTTPEvent, Claude)
	if err != nil {
		http.Error(w, failure(err).Error(), http.StatusBadRequest)
		return
	}
	// Both are used to find the transcript, and would name a file of this host.
	e.Transcript, e.Agent = "", ""
	h := s.hook
	h.GatewayServers, _ = r.Context().Value(gatewayServersKey{}).(string)
	h.respond(w, r, e)
}

func (h *Hook) respond(w http.ResponseWriter, r *http.Request, e *event) {
	w.Header().Set("Content-Type", "application/json")
	var answer bytes.Buffer
	if err := h.handle(r.Context(), e, &answer); err != nil {
		blocked := block(e, err)
		_ = json.Unmarshal(answer.Bytes(), &blocked) // adds the message for the user, if there is one
		_ = json.NewEncoder(w).Encode(blocked)       // a failed response blocks too
		return
	}
	if answer.Len() == 0 {
		answer.WriteString("{}")
	}
	_, _ = answer.WriteTo(w)
}

// block returns the answer that has the effect of a command hook's exit code 2.
func block(e *event, reason error) map[string]any {
	if e.Name != preToolUse {
		return map[string]any{"decision": "block", "reason": reason.Error()}
	}
	return map[string]any{"hookSpecificOutput": map[string]string{
		"hookEventName": e.Name, "permissionDecision": "deny", "permissionDecisionReason": reason.Error(),
	}}
}
