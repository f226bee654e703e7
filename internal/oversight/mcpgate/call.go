package mcpgate

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/gowebpki/jcs"
	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
)

const (
	// maxToolName is MCP's limit, and that of a usage dimension.
	maxToolName = 128
	// reportWindow is how long the ledger waits for the result of a claimed action.
	reportWindow = 15 * time.Minute
)

// object is a JSON object whose members are passed on unchanged.
type object map[string]json.RawMessage

// text returns a member that is a string, or "".
func (o object) text(name string) (s string) {
	_ = json.Unmarshal(o[name], &s)
	return s
}

// call is one tools/call request.
type call struct {
	request *jsonrpc.Request
	params  object
	tool    string

	cancel         context.CancelCauseFunc
	awaitsResponse atomic.Bool // the server has the request
	response       chan *jsonrpc.Response
	notifications  int
}

// cancellation is the cause of a call's context ending when the client cancels it.
type cancellation struct{ notification *jsonrpc.Request }

func (cancellation) Error() string { return "cancelled by the client" }

// parseCall refuses parameters that the server's JSON parser could read differently from the gate's.
func parseCall(req *jsonrpc.Request) (*call, error) {
	c := &call{request: req, response: make(chan *jsonrpc.Response, 1)}
	if !utf8.Valid(req.Params) || json.Unmarshal(req.Params, &c.params) != nil {
		return nil, errors.New("the parameters of tools/call must be a JSON object in UTF-8")
	}
	if _, err := jcs.Transform(req.Params); err != nil {
		return nil, fmt.Errorf("the parameters of tools/call are ambiguous: %w", err)
	}
	for name := range c.params {
		for _, want := range []string{"name", "arguments"} {
			if name != want && strings.EqualFold(name, want) {
				return nil, fmt.Errorf("the parameter %q must be spelled %q", name, want)
			}
		}
	}
	if c.tool = c.params.text("name"); c.tool == "" || len(c.tool) > maxToolName {
		return nil, fmt.Errorf("the tool's name must be a string of 1 to %d bytes", maxToolName)
	}
	return c, nil
}

// execution is the permission to run one call.
type execution struct {
	call    string          // identifies the call as the client made it
	key     string          // idempotency key of its approval request
	edited  json.RawMessage // the arguments, if an approver replaced them
	request uint64          // the claimed approval request, or 0
	fence   string
	started time.Time

	// Set while the server waits for the client's input.
	suspended   bool
	serverState json.RawMessage
}

// serve authorizes a call, runs it and reports the result. callCtx ends when the client cancels.
func (g *gate) serve(ctx, callCtx context.Context, c *call) {
	e, err := g.authorize(callCtx, c)
	if callCtx.Err() != nil {
		g.finish(ctx, c, nil)
		g.report(ctx, e, false)
		return
	}
	if err != nil {
		g.finish(ctx, c, toolError(c.request.ID, err))
		return
	}
	resp := g.forward(ctx, callCtx, c, e)
	if resp == nil {
		// The tool may have run. Without a report the outcome becomes unknown, and a person reviews it.
		g.finish(ctx, c, nil)
		return
	}
	var result object
	succeeded := resp.Error == nil && json.Unmarshal(resp.Result, &result) == nil && string(result["isError"]) != "true"
	if succeeded && result.text("resultType") == "input_required" {
		g.suspend(e, result)
		g.finish(ctx, c, &jsonrpc.Response{ID: resp.ID, Result: marshal(result)})
		return
	}
	if e.edited != nil {
		addNote(resp, editNote(e.edited))
	}
	// A client that cancelled ignores the result. Its retry must learn that the tool has run.
	if callCtx.Err() == nil {
		g.keys.remove(e.call, e.key)
	}
	g.finish(ctx, c, resp)
	g.report(ctx, e, succeeded)
}

// forward sends a call to the server and returns its response, or nil if there is none.
func (g *gate) forward(ctx, callCtx context.Context, c *call, e *execution) *jsonrpc.Response {
	req := *c.request
	if e.edited != nil || e.suspended {
		params := maps.Clone(c.params)
		if e.edited != nil {
			params["arguments"] = e.edited
		}
		if delete(params, "requestState"); e.serverState != nil {
			params["requestState"] = e.serverState
		}
		req.Params = marshal(params)
	}
	c.awaitsResponse.Store(true)
	if err := g.server.Write(ctx, &req); err != nil {
		return toolError(req.ID, fmt.Errorf("cannot write to the MCP server: %w", err))
	}
	select {
	case resp := <-c.response:
		return resp
	case <-callCtx.Done():
	}
	cause, ok := errors.AsType[cancellation](context.Cause(callCtx))
	if !ok || g.server.Write(ctx, cause.notification) != nil || e.request == 0 {
		return nil
	}
	// A server need not answer a cancelled call. If it does, the result can still be reported.
	select {
	case resp := <-c.response:
		return resp
	case <-time.After(time.Until(e.started.Add(reportWindow))):
	case <-g.closing.Done():
	}
	return nil
}

// suspend keeps an execution while the client collects input for the server. The client then repeats
// the call with the result's requestState, which is replaced here so that it resumes only once.
func (g *gate) suspend(e *execution, result object) {
	state := rand.Text()
	e.suspended, e.serverState = true, result["requestState"]
	result["requestState"] = marshal(state)
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.suspended) >= maxCalls {
		var oldest string
		for s, other := range g.suspended {
			if oldest == "" || other.started.Before(g.suspended[oldest].started) {
				oldest = s
			}
		}
		delete(g.suspended, oldest)
	}
	g.suspended[state] = e
}

// resume returns the suspended execution that a call continues.
func (g *gate) resume(state, call string) (*execution, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	e := g.suspended[state]
	delete(g.suspended, state)
	if e == nil || e.call != call || time.Since(e.started) > reportWindow {
		return nil, notRun("its requestState is expired, used or from another call. Call the tool again without it.")
	}
	return e, nil
}

// progress tells the client that a call still waits, if it asked for progress notifications.
func (g *gate) progress(ctx context.Context, c *call, message string) {
	var meta object
	if json.Unmarshal(c.params["_meta"], &meta) != nil || meta["progressToken"] == nil {
		return
	}
	// Progress must increase, so these values stay below those that the server will send.
	c.notifications++
	g.send(ctx, &jsonrpc.Request{Method: "notifications/progress", Params: marshal(map[string]any{
		"progressToken": meta["progressToken"], "progress": float64(c.notifications) / 1e6, "message": message,
	})})
}
