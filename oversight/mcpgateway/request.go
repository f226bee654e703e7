package mcpgateway

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"

	"github.com/creto-systems/creto/oversight/mcpgate"
)

const (
	// maxOpenRequests limits a session's unanswered requests.
	maxOpenRequests = 512
	// streamOpenTimeout is how long a server's request waits for the client to open a stream.
	streamOpenTimeout = 2 * time.Second
	// longCall is the duration from which a response is kept after it was written. A connection that
	// old may have failed unnoticed.
	longCall     = 5 * time.Second
	resumeHeader = "Last-Event-ID"
	mayHaveRun   = "; a tool may have run, so check its effect before you repeat the call"
	// primingVersion is the first protocol version whose clients accept an empty event.
	primingVersion = "2025-11-25"
)

var errSessionMissing = &httpError{http.StatusNotFound, "session not found; start a new one with initialize"}

// request is a client's request, from its POST until the client has the response.
type request struct {
	*stream
	method  string
	started time.Time
	// The gate sees gateID and progress. For a stateless client they differ from the client's own,
	// because an agent's clients share a session.
	gateID, clientID         jsonrpc.ID
	progress, clientProgress json.RawMessage
	wantsLogs                bool
}

// begin registers a request and passes it to the gate. release is called when its memory is free.
func (s *session) begin(call *jsonrpc.Request, release func()) (*request, error) {
	s.mu.Lock()
	s.lastID++
	id := s.lastID
	s.mu.Unlock()
	resumes := call.ID
	if s.stateless() {
		resumes = jsonrpc.ID{}
	}
	req := &request{stream: newStream(s.events.ctx, id, resumes), method: call.Method, started: time.Now(), gateID: call.ID, clientID: call.ID}
	context.AfterFunc(req.ctx, func() {
		release()
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.streams, id)
	})
	params := mcpgate.ParseObject(call.Params)
	req.progress = params.Child("_meta")["progressToken"]
	if s.stateless() {
		req.rewrite(call, params)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	var err error
	switch {
	case s.ending.Err() != nil && s.stateless():
		err = &httpError{http.StatusServiceUnavailable, "the gateway's connection to the MCP server has just ended; try again"}
	case s.ending.Err() != nil:
		err = errSessionMissing
	case s.open[call.ID] != nil:
		err = &httpError{http.StatusBadRequest, "a request with this ID is in progress"}
	case len(s.open) >= maxOpenRequests:
		err = &httpError{http.StatusTooManyRequests, fmt.Sprintf("the session has %d unanswered requests", maxOpenRequests)}
	}
	if err != nil {
		req.discard()
		return nil, err
	}
	s.open[call.ID], s.streams[id] = req, req
	s.deliver(call)
	return req, nil
}

// serveRequest writes a request's stream. If the connection drops, a stateless client has cancelled the
// request. Other clients cancel with a notification, and can resume the stream.
func (s *session) serveRequest(w http.ResponseWriter, r *http.Request, req *request, o readOptions) {
	complete := req.serve(w, r, o)
	req.mu.Lock()
	small := req.size <= smallMessage
	req.mu.Unlock()
	switch {
	case complete && (s.stateless() || !small || time.Since(req.started) < longCall):
		req.discard()
	case complete:
	case req.method == "initialize":
		s.end()
	case s.stateless() && s.cancel(req.gateID):
		s.deliver(&jsonrpc.Request{Method: "notifications/cancelled", Params: mcpgate.Marshal(map[string]any{"requestId": req.gateID.Raw()})})
	case s.stateless():
		req.discard()
	}
}

// serveEvents answers a GET, which opens the session's event stream or resumes a request's.
func (s *session) serveEvents(w http.ResponseWriter, r *http.Request, c *caller) error {
	text := r.Header.Get(resumeHeader)
	if text == "" {
		s.events.serve(w, r, readOptions{after: -1, ended: c.ended})
		return nil
	}
	last, ok := parseEventID(text)
	s.mu.Lock()
	req := s.streams[last.stream]
	s.mu.Unlock()
	switch {
	case !ok:
		return &httpError{http.StatusBadRequest, fmt.Sprintf("%s %.64q is not an event of this gateway", resumeHeader, text)}
	case req == nil:
		return serveLost(w, r, last, "the request was cancelled, or its response has expired")
	}
	s.serveRequest(w, r, req, readOptions{after: last.number})
	return nil
}

// serveLost answers the request of a stream that no longer exists.
func serveLost(w http.ResponseWriter, r *http.Request, last eventID, cause string) error {
	s := newStream(r.Context(), 0, jsonrpc.ID{})
	defer s.discard()
	err := s.send(errorResponse(last.call, jsonrpc.CodeInternalError, cause+mayHaveRun), 0)
	if err == nil {
		s.serve(w, r, readOptions{})
	}
	return err
}

// take removes an unanswered request. It returns nil if there is none.
func (s *session) take(id jsonrpc.ID) *request {
	s.mu.Lock()
	defer s.mu.Unlock()
	req := s.open[id]
	delete(s.open, id)
	return req
}

// disconnected reports whether an open request's connection has dropped, and was not resumed.
func (s *session) disconnected(id jsonrpc.ID) bool {
	s.mu.Lock()
	req := s.open[id]
	s.mu.Unlock()
	if req == nil {
		return false
	}
	req.mu.Lock()
	defer req.mu.Unlock()
	return req.dropped
}

// cancel ends a request that will get no response, and reports whether it was open.
func (s *session) cancel(id jsonrpc.ID) bool {
	req := s.take(id)
	if req != nil {
		req.discard()
		s.metrics.observe(s.name, req, nil)
	}
	return req != nil
}

// respond sends a response on its request's stream.
func (s *session) respond(resp *jsonrpc.Response) error {
	req := s.take(resp.ID)
	if req == nil {
		return nil
	}
	s.metrics.observe(s.name, req, resp)
	resp = &jsonrpc.Response{ID: req.clientID, Result: resp.Result, Error: resp.Error}
	if errors.Is(resp.Error, mcpgate.ErrNoResponse) {
		text := resp.Error.Error()
		if req.method != "tools/call" {
			text = "the MCP server did not answer; the gateway's log has the cause"
			if lost, ok := errors.AsType[*lostError](resp.Error); ok {
				text = "the MCP server did not answer: " + lost.reason
			}
		}
		resp = errorResponse(resp.ID, jsonrpc.CodeInternalError, text)
	}
	status := 0
	if s.stateless() {
		status = s.restore(req, resp)
	}
	expiry := time.AfterFunc(resumeWindow, req.discard)
	context.AfterFunc(req.ctx, func() { expiry.Stop() })
	return req.send(resp, status)
}

// notify sends a server's notification or request on the stream that it belongs to.
func (s *session) notify(msg *jsonrpc.Request) error {
	// A client need not have an event stream, and opens it only after initializing.
	for deadline := time.Now().Add(streamOpenTimeout); ; time.Sleep(50 * time.Millisecond) {
		if target := s.route(msg); target != nil {
			return target.send(msg, 0)
		}
		if !msg.IsCall() {
			return nil
		}
		if s.stateless() || time.Now().After(deadline) || s.ending.Err() != nil {
			s.deliver(errorResponse(msg.ID, jsonrpc.CodeInternalError, "the client has no open event stream"))
			return nil
		}
	}
}

// route returns the stream for a server's message, or nil. It puts back a stateless client's own IDs.
func (s *session) route(msg *jsonrpc.Request) *stream {
	params := mcpgate.ParseObject(msg.Params)
	var latest *request
	find := func(match func(*request) bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, req := range s.open {
			if (latest == nil || req.id > latest.id) && match(req) {
				latest = req
			}
		}
	}
	switch subscription := params.Child("_meta")[subscriptionKey]; {
	case msg.Method == "notifications/progress":
		find(func(req *request) bool { return mcpgate.SameValue(req.progress, params["progressToken"]) })
		if latest != nil && s.stateless() {
			params["progressToken"] = latest.clientProgress
			msg.Params = mcpgate.Marshal(params)
		}
	case !s.stateless():
	case msg.IsCall():
	case subscription != nil:
		find(func(req *request) bool {
			return req.method == listenMethod && mcpgate.SameValue(subscription, mcpgate.Marshal(req.gateID.Raw()))
		})
		if latest != nil {
			msg.Params = latest.restoreSubscription(params)
		}
	case msg.Method == "notifications/message":
		find(func(req *request) bool { return req.wantsLogs })
	}
	if latest == nil && !s.stateless() {
		// A server asks the client during a call, and a call's stream survives a dropped connection.
		if msg.IsCall() || !s.events.connected() && msg.Method == "notifications/message" {
			find(func(req *request) bool { return req.method == "tools/call" })
		}
		if latest == nil && s.events.connected() {
			return s.events
		}
	}
	if latest == nil {
		return nil
	}
	return latest.stream
}
