package mcpgate

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync/atomic"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"

	"github.com/creto-systems/creto/oversight/kind"
)

// maxToolName is MCP's limit, and that of a usage dimension.
const maxToolName = 128

// ErrNoResponse is the error of a response that a server's transport makes up, because it lost the
// real one. The tool may have run.
var ErrNoResponse = errors.New("the MCP server did not answer; a tool may have run, so check its effect before you repeat the call")

// call is one tools/call request.
type call struct {
	request *jsonrpc.Request
	params  Object
	tool    string

	cancel   context.CancelCauseFunc
	running  atomic.Pointer[execution] // set while the server has the request
	response chan reply

	// Set, under the gate's mutex, once the gate has sent progress notifications of its own.
	progressToken json.RawMessage
	progress      float64
}

// reply is a server's response to a call.
type reply struct {
	*jsonrpc.Response
	result Object // nil if the response has none
}

// cancellation is the cause of a call's context ending when the client cancels it.
type cancellation struct{ notification *jsonrpc.Request }

func (cancellation) Error() string { return "cancelled by the client" }

// parseCall refuses parameters that the server's JSON parser could read differently from the gate's.
func parseCall(req *jsonrpc.Request) (*call, error) {
	c := &call{request: req, response: make(chan reply, 1)}
	if c.params = parseStrictObject(req.Params); c.params == nil {
		if ParseObject(req.Params) == nil {
			return nil, errors.New("the parameters of tools/call must be a JSON object")
		}
		return nil, errors.New("the parameters of tools/call are ambiguous: they repeat a member's name, or are not valid Unicode")
	}
	for name := range c.params {
		for _, want := range []string{"name", "arguments"} {
			if name != want && strings.EqualFold(name, want) {
				return nil, fmt.Errorf("the parameter %q must be spelled %q", name, want)
			}
		}
	}
	if c.tool = c.params.Text("name"); c.tool == "" || len(c.tool) > maxToolName {
		return nil, fmt.Errorf("the tool's name must be a string of 1 to %d bytes", maxToolName)
	}
	return c, nil
}

// identity is equal for calls of one tool with the same arguments. It is kept only in memory.
func (c *call) identity() string {
	arguments := c.params["arguments"]
	if string(arguments) == "null" {
		arguments = nil
	}
	if plain, err := kind.CanonicalArguments(arguments); err == nil {
		arguments = plain
	}
	return fmt.Sprintf("%q %x", c.tool, sha256.Sum256(arguments))
}

// serve authorizes a call, runs it and reports the result. callCtx ends when the client cancels.
func (g *gate) serve(ctx, callCtx context.Context, c *call) {
	e, err := g.authorize(callCtx, c)
	switch {
	case callCtx.Err() != nil:
		if g.finish(ctx, c, nil); e != nil {
			g.report(ctx, e, false)
		}
	case err != nil:
		g.finish(ctx, c, toolError(c, err))
	default:
		g.run(ctx, callCtx, c, e)
	}
}

func (g *gate) run(ctx, callCtx context.Context, c *call, e *execution) {
	r := g.forward(ctx, callCtx, c, e)
	switch {
	case r.Response == nil:
		// The tool may have run. Without a report the outcome becomes unknown.
		g.finish(ctx, c, nil)
	case errors.Is(r.Error, ErrNoResponse):
		g.finish(ctx, c, toolError(c, r.Error))
	case e.Approved && !g.CallTokens && needsAuthorization(r.Response): // a call token works once
		g.suspendForAuthorization(c, e)
		g.finish(ctx, c, r.Response)
	case succeeded(r.result) && r.result.Text("resultType") == "input_required":
		g.suspendForInput(c, e, r.result)
		g.finish(ctx, c, &jsonrpc.Response{ID: r.ID, Result: Marshal(r.result)})
	default:
		isTask := TaskID(r.result) != ""
		if !isTask {
			addEditNote(r.Response, e)
		}
		// A client that cancelled or left may never get the result. Its retry must learn that the tool has run.
		if callCtx.Err() == nil && !g.disconnected(c) {
			g.checker.Forget(&e.Execution)
		}
		if g.finish(ctx, c, r.Response); !isTask {
			g.report(ctx, e, r.Error == nil && succeeded(r.result))
		}
	}
}

// forward sends a call to the server and returns its reply, which is empty if there is none.
func (g *gate) forward(ctx, callCtx context.Context, c *call, e *execution) reply {
	req := *c.request
	if e.Edited != nil || e.suspended {
		params := maps.Clone(c.params)
		if e.Edited != nil {
			params["arguments"] = e.Edited
		}
		if delete(params, "requestState"); e.serverState != nil {
			params["requestState"] = e.serverState
		}
		req.Params = Marshal(params)
	}
	if !e.suspended {
		ctx = context.WithValue(ctx, callTokenKey{}, e.Token)
	}
	c.running.Store(e)
	if err := g.server.Write(ctx, &req); err != nil {
		return reply{Response: toolError(c, fmt.Errorf("cannot write to the MCP server: %w", err))}
	}
	select {
	case r := <-c.response:
		return r
	case <-callCtx.Done():
	}
	if cause, ok := errors.AsType[cancellation](context.Cause(callCtx)); ok && g.server.Write(ctx, cause.notification) == nil && e.Approved {
		// A server need not answer a cancelled call. If it does, the result can still be reported.
		select {
		case r := <-c.response:
			return r
		case <-time.After(time.Until(e.started.Add(reportWindow))):
		case <-g.closing.Done():
		}
	}
	select {
	case r := <-c.response: // the server answered and then exited
		return r
	default:
		return reply{}
	}
}
