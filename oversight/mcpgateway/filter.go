package mcpgateway

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/creto-systems/creto/oversight/mcpgate"
)

// maxTasks is how many of a session's latest tasks it can query.
const maxTasks = 1024

// filter is a connection to a server that many agents share. It lets only known methods through,
// because the server acts with the gateway's credentials, and it hides forbidden tools.
type filter struct {
	mcp.Connection
	callers *callers
	server  *ServerConfig
	record  toolRecorder

	stop     context.CancelFunc
	closed   <-chan struct{}
	messages chan jsonrpc.Message // from the server, and the filter's own responses
	failed   chan struct{}        // closed after readErr is set
	readErr  error

	mu       sync.Mutex
	requests map[jsonrpc.ID]forwarded // that the server has
	tasks    []string
}

type forwarded struct {
	method string
	caller *caller
}

func newFilter(ctx context.Context, upstream mcp.Connection, c *callers, server *ServerConfig, record toolRecorder) *filter {
	f := &filter{
		Connection: upstream, callers: c, server: server, record: record,
		messages: make(chan jsonrpc.Message), failed: make(chan struct{}), requests: map[jsonrpc.ID]forwarded{},
	}
	ctx, f.stop = context.WithCancel(ctx)
	f.closed = ctx.Done()
	go func() {
		defer close(f.failed)
		for {
			var msg jsonrpc.Message
			if msg, f.readErr = upstream.Read(ctx); f.readErr != nil {
				return
			}
			if f.fromServer(ctx, msg) {
				f.deliver(msg)
			}
		}
	}()
	return f
}

func (f *filter) Close() error {
	defer f.stop()
	return f.Connection.Close()
}

func (f *filter) deliver(msg jsonrpc.Message) {
	select {
	case f.messages <- msg:
	case <-f.closed:
	}
}

func (f *filter) Read(ctx context.Context) (jsonrpc.Message, error) {
	select {
	case msg := <-f.messages:
		return msg, nil
	case <-f.failed:
		return nil, f.readErr
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (f *filter) Write(ctx context.Context, msg jsonrpc.Message) error {
	req, ok := msg.(*jsonrpc.Request)
	switch {
	case !ok:
	case !req.IsCall():
		if !slices.Contains([]string{"notifications/initialized", "notifications/cancelled", "notifications/progress"}, req.Method) {
			return nil
		}
	default:
		if refusal := f.admit(ctx, req); refusal != nil {
			f.deliver(refusal)
			return nil
		}
	}
	return f.Connection.Write(ctx, msg)
}

// admit prepares a request for the server, or returns its refusal.
func (f *filter) admit(ctx context.Context, req *jsonrpc.Request) *jsonrpc.Response {
	feature, _, _ := strings.Cut(req.Method, "/")
	switch method := req.Method; {
	case method == "ping", method == "server/discover", method == "tools/list", method == "tools/call", method == "logging/setLevel":
	case method == listenMethod:
		if err := f.limitSubscription(ctx, req); err != nil {
			return errorResponse(req.ID, jsonrpc.CodeInternalError, err.Error())
		}
	case method == "initialize":
		// Servers let a client's roots replace the directories that they were configured with.
		params := mcpgate.ParseObject(req.Params)
		capabilities := params.Child("capabilities")
		if capabilities == nil {
			return errorResponse(req.ID, jsonrpc.CodeInvalidParams, "initialize needs capabilities")
		}
		delete(capabilities, "roots")
		delete(capabilities, "tasks") // the SDK's transport cannot carry a client's own tasks
		params["capabilities"] = mcpgate.Marshal(capabilities)
		req.Params = mcpgate.Marshal(params)
	case method == "tasks/get", method == "tasks/result", method == "tasks/update", method == "tasks/cancel":
		params := mcpgate.ParseObject(req.Params)
		if !f.ownsTask(params.Text("taskId")) {
			return errorResponse(req.ID, jsonrpc.CodeInvalidParams, "this session has no such task")
		}
		keep(params, "taskId", "inputResponses", "_meta")
		req.Params = mcpgate.Marshal(params)
	case slices.Contains(f.server.Expose, feature), method == "completion/complete" && len(f.server.Expose) > 0:
		// A tool's action never has a slash.
		operation := "mcp." + f.server.Name + "." + method
		forbidden, err := f.callers.of(ctx).forbidden(ctx, operation)
		if err != nil {
			return errorResponse(req.ID, jsonrpc.CodeInternalError, err.Error())
		}
		if forbidden[operation] {
			return errorResponse(req.ID, jsonrpc.CodeInvalidRequest, fmt.Sprintf("the agent's scope or the policy forbids %s", operation))
		}
	default:
		return errorResponse(req.ID, jsonrpc.CodeMethodNotFound, fmt.Sprintf("the gateway does not expose %.64s for this server", method))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, open := f.requests[req.ID]; open {
		return errorResponse(req.ID, jsonrpc.CodeInvalidRequest, "a request with this ID is in progress")
	}
	f.requests[req.ID] = forwarded{req.Method, f.callers.of(ctx)}
	return nil
}

// keep removes an object's other members, which a server's parser could read in place of these.
func keep(o mcpgate.Object, names ...string) {
	maps.DeleteFunc(o, func(name string, _ json.RawMessage) bool { return !slices.Contains(names, name) })
}

// limitSubscription removes the notifications that the caller may not get from a subscription.
func (f *filter) limitSubscription(ctx context.Context, req *jsonrpc.Request) error {
	params := mcpgate.ParseObject(req.Params)
	wanted := params.Child("notifications")
	allowed := []string{"toolsListChanged"}
	for _, feature := range f.server.Expose {
		allowed = append(allowed, feature+"ListChanged")
	}
	if wanted["resourceSubscriptions"] != nil && slices.Contains(f.server.Expose, "resources") {
		forbidden, err := f.callers.of(ctx).forbidden(ctx, "mcp."+f.server.Name+".resources/subscribe")
		if err != nil {
			return err
		}
		if len(forbidden) == 0 {
			allowed = append(allowed, "resourceSubscriptions")
		}
	}
	var tasks []string
	if json.Unmarshal(wanted["taskIds"], &tasks) == nil && !slices.ContainsFunc(tasks, func(id string) bool { return !f.ownsTask(id) }) {
		allowed = append(allowed, "taskIds")
	}
	keep(wanted, allowed...)
	keep(params, "_meta")
	if wanted != nil {
		params["notifications"] = mcpgate.Marshal(wanted)
	}
	req.Params = mcpgate.Marshal(params)
	return nil
}

func (f *filter) ownsTask(id string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Contains(f.tasks, id)
}

// fromServer amends a server's message, and reports whether the client gets it.
func (f *filter) fromServer(ctx context.Context, msg jsonrpc.Message) bool {
	if req, ok := msg.(*jsonrpc.Request); ok {
		if req.Method == "roots/list" && req.IsCall() {
			// The server may be writing, and so not reading. If it has exited, the next read fails.
			go func() {
				_ = f.Connection.Write(ctx, errorResponse(req.ID, jsonrpc.CodeMethodNotFound, "the gateway has no roots"))
			}()
			return false
		}
		return !strings.HasPrefix(req.Method, "notifications/tasks") || f.ownsTask(mcpgate.ParseObject(req.Params).Text("taskId"))
	}
	resp := msg.(*jsonrpc.Response)
	f.mu.Lock()
	req, open := f.requests[resp.ID]
	delete(f.requests, resp.ID)
	f.mu.Unlock()
	if resp.Error != nil {
		return open
	}
	switch req.method {
	case "initialize", "server/discover":
		f.hideCapabilities(resp)
	case "tools/list":
		if err := f.hideTools(ctx, req.caller, resp); err != nil {
			*resp = *errorResponse(resp.ID, jsonrpc.CodeInternalError, err.Error())
		} else {
			f.record(ctx, req.caller, resp.Result)
		}
	case "tools/call":
		if id := mcpgate.TaskID(mcpgate.ParseObject(resp.Result)); id != "" {
			f.mu.Lock()
			f.tasks = append(f.tasks[max(0, len(f.tasks)+1-maxTasks):], id)
			f.mu.Unlock()
		}
	}
	return open
}

// hideCapabilities removes the features that the filter refuses from a server's description.
func (f *filter) hideCapabilities(resp *jsonrpc.Response) {
	result := mcpgate.ParseObject(resp.Result)
	capabilities := result.Child("capabilities")
	if capabilities == nil {
		return
	}
	extensions := capabilities.Child("extensions")
	kept := append([]string{"tools", "logging", "tasks"}, f.server.Expose...)
	if len(f.server.Expose) > 0 {
		kept = append(kept, "completions")
	}
	keep(capabilities, kept...)
	if keep(extensions, "io.modelcontextprotocol/tasks"); len(extensions) > 0 {
		capabilities["extensions"] = mcpgate.Marshal(extensions)
	}
	// A server may list the tasks of all sessions that have the gateway's key.
	if tasks := capabilities.Child("tasks"); tasks != nil {
		delete(tasks, "list")
		capabilities["tasks"] = mcpgate.Marshal(tasks)
	}
	result["capabilities"] = mcpgate.Marshal(capabilities)
	resp.Result = mcpgate.Marshal(result)
}

// hideTools removes the tools that the caller cannot use with any arguments from a list.
func (f *filter) hideTools(ctx context.Context, c *caller, resp *jsonrpc.Response) error {
	result := mcpgate.ParseObject(resp.Result)
	var tools []mcpgate.Object
	if json.Unmarshal(result["tools"], &tools) != nil {
		return fmt.Errorf("the MCP server %s returned an invalid list of tools", f.server.Name)
	}
	operation := func(tool mcpgate.Object) string { return mcpgate.Operation(f.server.Name, tool.Text("name")) }
	var operations []string
	for _, tool := range tools {
		operations = append(operations, operation(tool))
	}
	forbidden, err := c.forbidden(ctx, operations...)
	if err != nil {
		return err
	}
	result["tools"] = mcpgate.Marshal(slices.DeleteFunc(tools, func(tool mcpgate.Object) bool { return forbidden[operation(tool)] }))
	resp.Result = mcpgate.Marshal(result)
	return nil
}
