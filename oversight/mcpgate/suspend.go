package mcpgate

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"

	"github.com/creto-systems/creto/oversight/toolcheck"
)

// codeURLElicitation is the error with which a server asks the user to authorize it in a browser.
// The tool has not run, and the client repeats the call afterwards.
const codeURLElicitation = -32042

func needsAuthorization(resp *jsonrpc.Response) bool {
	e, ok := errors.AsType[*jsonrpc.Error](resp.Error)
	return ok && e.Code == codeURLElicitation
}

// suspendForInput keeps an execution while the client collects input for the server. The client then
// repeats the call with the result's requestState, which is replaced here so that it resumes only once.
func (g *gate) suspendForInput(c *call, e *execution, result Object) {
	state := rand.Text()
	e.suspended, e.call, e.serverState = true, c.identity(), result["requestState"]
	result["requestState"] = Marshal(state)
	g.mu.Lock()
	defer g.mu.Unlock()
	putBounded(g.awaitsInput, state, e, func(e *execution) time.Time { return e.started })
}

// suspendForAuthorization keeps an approved execution for the next identical call.
func (g *gate) suspendForAuthorization(c *call, e *execution) {
	e.suspended, e.call, e.serverState = true, c.identity(), nil
	g.mu.Lock()
	defer g.mu.Unlock()
	putBounded(g.awaitsAuthorization, e.call, e, func(e *execution) time.Time { return e.started })
}

// resume returns the suspended execution that a call continues, or nil if it is a new call.
func (g *gate) resume(ctx context.Context, c *call) (*execution, error) {
	state := c.params.Text("requestState")
	g.mu.Lock()
	isNew := state == "" && len(g.awaitsAuthorization) == 0
	g.mu.Unlock()
	if isNew {
		return nil, nil
	}
	if err := g.checkAgent(ctx, true); err != nil {
		return nil, toolcheck.NotRun("%v.", err)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	id := c.identity()
	e := g.awaitsInput[state]
	delete(g.awaitsInput, state)
	if e == nil {
		e = g.awaitsAuthorization[id]
		delete(g.awaitsAuthorization, id)
	}
	switch {
	case e != nil && e.call == id && time.Since(e.started) <= reportWindow:
		return e, nil
	case state != "":
		return nil, toolcheck.NotRun("its requestState is expired, used or from another call. Call the tool again without it.")
	case e != nil:
		g.checker.Forget(&e.Execution) // it never ran, so the call can ask for a new approval
	}
	return nil, nil
}

// abandonSuspended reports the calls that the server refused to run, once no repeat can come.
func (g *gate) abandonSuspended(ctx context.Context) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, e := range g.awaitsAuthorization {
		g.checker.Forget(&e.Execution)
		g.running.Go(func() { g.report(ctx, e, false) })
	}
}

// putBounded adds an entry to a map, and drops the oldest one if the map has maxCalls entries.
func putBounded[K comparable, V any](m map[K]V, key K, value V, since func(V) time.Time) {
	if len(m) >= maxCalls {
		var oldest K
		var first time.Time
		for k, v := range m {
			if first.IsZero() || since(v).Before(first) {
				oldest, first = k, since(v)
			}
		}
		delete(m, oldest)
	}
	m[key] = value
}
