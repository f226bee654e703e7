// Package mcpgate applies policy, approvals and metering to the tool calls of an MCP server.
//
// The gate relays JSON-RPC messages instead of running an MCP session with each side. The client
// and the server therefore negotiate versions and capabilities with each other, and methods that
// the gate does not know keep working. Only tools/call and its cancellation are intercepted,
// and lists of tools and the tasks that calls start are observed.
// Most other methods are refused while the agent is stopped.
package mcpgate

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"google.golang.org/grpc"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/toolcheck"
	"github.com/creto-systems/creto/oversight/tooldef"
)

// maxCalls limits the tool calls in progress, and separately the suspended ones and the known tasks.
const maxCalls = 256

// A server's name has no dot, so that it cannot be confused with the start of a tool's name.
var serverName = regexp.MustCompile(`^[a-z][a-z0-9_-]{0,23}$`)

// CheckName returns an error unless name can identify a server in policies and scopes.
func CheckName(name string) error {
	if !serverName.MatchString(name) {
		return fmt.Errorf("server name %q must start with a letter and have up to 24 characters of a-z, 0-9, _ and -", name)
	}
	return nil
}

// Operation returns the policy action of a server's tool.
func Operation(server, tool string) string { return toolcheck.Operation("mcp."+server+".", tool) }

// Config describes a gate.
type Config struct {
	// Cluster is authenticated with the agent's token, and retries failed RPCs.
	Cluster grpc.ClientConnInterface
	Tenant  nhi.ID
	// Name identifies the server in policies and usage. It must pass CheckName.
	Name string
	// Server is what approvals and grants cover, with the definition of each tool.
	Server tooldef.Server
	// StateDir stores the idempotency keys of calls that wait for approval.
	StateDir string
	// SandboxRun is the run that makes the calls, or 0. Nobody else continues a run's requests.
	SandboxRun uint64
	// Wait is how long a call waits for approval before it returns as pending.
	Wait time.Duration
	// Timeout limits one RPC, including retries.
	Timeout time.Duration
	// Drain returns how long running calls can continue after the client's input ends. nil means Timeout.
	Drain func() time.Duration
	Logf  func(format string, args ...any)

	// The rest is optional.

	// RequestContext returns the context for a client's request. RPCs and writes to the server get it.
	RequestContext func(context.Context, *jsonrpc.Request) context.Context
	// Ready is called before policy. Its error refuses a call without using up an approval.
	Ready func(context.Context) error
	// Disconnected reports whether a request's client has lost its connection. The call then stops
	// waiting for approval, but a running tool continues.
	Disconnected func(jsonrpc.ID) bool
	// CallTokens makes each tool call's token available to the server's connection; see CallToken.
	CallTokens bool
}

type callTokenKey struct{}

// CallToken returns the token of the tool call that is being written to the server. It is empty for
// other requests, including those that continue a call.
func CallToken(ctx context.Context) string {
	token, _ := ctx.Value(callTokenKey{}).(string)
	return token
}

type gate struct {
	Config
	client, server mcp.Connection
	checker        *toolcheck.Checker
	definitions    *definitions
	setAgent       sync.Once
	lastStatus     atomic.Pointer[agentStatus]
	// closing is done once the client has disconnected or the gate is stopping.
	closing              context.Context
	running, taskReports sync.WaitGroup

	mu                  sync.Mutex
	calls               map[jsonrpc.ID]*call
	awaitsInput         map[string]*execution // by the requestState that the client was given
	awaitsAuthorization map[string]*execution // by call.identity
	tasks               map[string]*task
	taskQueries         map[jsonrpc.ID]taskQuery
}

// Run relays messages until either side disconnects or ctx ends. It closes both connections.
func Run(ctx context.Context, cfg Config, client, server mcp.Transport) (err error) {
	g := &gate{
		Config: cfg, checker: &toolcheck.Checker{
			Cluster: definitionSender{cfg.Cluster, cfg.Server}, Tenant: cfg.Tenant, StateDir: cfg.StateDir, Timeout: cfg.Timeout, Logf: cfg.Logf,
		},
		definitions: &definitions{server: cfg.Server, tools: map[string]definition{}, listings: map[jsonrpc.ID]listing{}},
		calls:       map[jsonrpc.ID]*call{}, awaitsInput: map[string]*execution{}, awaitsAuthorization: map[string]*execution{},
		tasks: map[string]*task{}, taskQueries: map[jsonrpc.ID]taskQuery{},
	}
	if err := toolcheck.PrepareStateDir(cfg.StateDir); err != nil {
		return fmt.Errorf("open the state directory: %w", err)
	}
	if g.client, err = client.Connect(ctx); err != nil {
		return fmt.Errorf("connect to the MCP client: %w", err)
	}
	defer g.client.Close()
	if g.server, err = server.Connect(ctx); err != nil {
		return fmt.Errorf("start the MCP server: %w", err)
	}
	relay, stop := context.WithCancel(ctx)
	defer stop()
	closing, startClosing := context.WithCancel(relay)
	g.closing = closing
	// Closing the connection ends a write to a server that has stopped reading.
	closeServer := sync.OnceValue(g.server.Close)
	defer context.AfterFunc(relay, func() { _ = closeServer() })()

	serverErr := make(chan error, 1)
	go func() {
		serverErr <- g.readServer(relay)
		stop()
	}()
	clientErr := g.readClient(relay)
	serverFailed := relay.Err() != nil && ctx.Err() == nil

	// Let running calls finish, so that their results are reported.
	startClosing()
	drain := g.Timeout
	if g.Drain != nil {
		drain = g.Drain()
	}
	defer time.AfterFunc(drain, stop).Stop()
	g.running.Wait()
	g.abandonSuspended(ctx)
	exitErr := closeServer()
	readErr := <-serverErr
	g.endCompletedTasks(ctx)
	g.running.Wait()
	g.taskReports.Wait()
	switch {
	case serverFailed && !errors.Is(readErr, io.EOF):
		return fmt.Errorf("relay the MCP server's output: %w", readErr)
	case serverFailed && exitErr != nil:
		return fmt.Errorf("the MCP server failed: %w", exitErr)
	case serverFailed:
		return errors.New("the MCP server exited while the client was connected")
	case ctx.Err() == nil && !errors.Is(clientErr, io.EOF):
		return fmt.Errorf("relay the MCP client's input: %w", clientErr)
	}
	return nil
}

func (g *gate) readClient(ctx context.Context) error {
	for {
		msg, err := g.client.Read(ctx)
		if err != nil {
			return err
		}
		ctx := ctx
		req, isRequest := msg.(*jsonrpc.Request)
		if isRequest && g.RequestContext != nil {
			ctx = g.RequestContext(ctx, req)
		}
		if isRequest && (g.intercept(ctx, req) || g.refuseStopped(ctx, req, g.client)) {
			continue
		}
		// If the server is gone, readServer ends the relay with a better error.
		if err := g.server.Write(ctx, msg); err != nil {
			g.Logf("cannot write to the MCP server: %v", err)
		}
	}
}

func (g *gate) readServer(ctx context.Context) error {
	for {
		msg, err := g.server.Read(ctx)
		if err != nil {
			return err
		}
		switch msg := msg.(type) {
		case *jsonrpc.Response:
			if g.deliver(ctx, msg) || g.definitions.observe(msg) {
				continue
			}
			g.observeTaskResponse(ctx, msg)
		case *jsonrpc.Request:
			if g.refuseStopped(ctx, msg, g.server) {
				continue
			}
			switch msg.Method {
			case "notifications/tools/list_changed":
				g.definitions.expire()
			case "notifications/progress":
				g.raiseProgress(msg)
			case "notifications/tasks", "notifications/tasks/status":
				g.observeTaskNotification(ctx, msg)
			}
		}
		g.send(ctx, msg)
	}
}

// deliver passes a response to the call that waits for it, and reports whether there was one.
func (g *gate) deliver(ctx context.Context, resp *jsonrpc.Response) bool {
	c := g.lookup(resp.ID)
	if c == nil {
		return false
	}
	e := c.running.Swap(nil)
	if e == nil {
		return false
	}
	result := ParseObject(resp.Result)
	if id := TaskID(result); id != "" && g.startTask(ctx, id, e, result) {
		resp.Result = Marshal(result)
	}
	c.response <- reply{resp, result}
	return true
}

// intercept handles a request that must not go straight to the server, and reports whether it did.
func (g *gate) intercept(ctx context.Context, req *jsonrpc.Request) bool {
	switch {
	case req.IsCall() && g.lookup(req.ID) != nil:
		g.reject(ctx, req.ID, jsonrpc.CodeInvalidRequest, "a tool call with this request ID is in progress")
	case req.Method == "notifications/cancelled":
		c := g.lookup(CancelledID(req.Params))
		if c == nil {
			return false
		}
		c.cancel(cancellation{req})
	case req.IsCall() && strings.HasPrefix(req.Method, "tasks/"):
		g.noteTaskQuery(req)
		return false
	case req.IsCall() && req.Method == "tools/list":
		g.definitions.expect(req.ID, listing{firstPage: ParseObject(req.Params).Text("cursor") == ""})
		return false
	case !strings.EqualFold(req.Method, "tools/call"):
		return false
	case !req.IsCall():
		g.Logf("dropped a tools/call message without an ID")
	default:
		g.start(ctx, req)
	}
	return true
}

// CancelledID returns the request that the parameters of notifications/cancelled name.
func CancelledID(params json.RawMessage) jsonrpc.ID {
	var p map[string]any
	d := json.NewDecoder(bytes.NewReader(params))
	d.UseNumber()
	if d.Decode(&p) != nil {
		return jsonrpc.ID{}
	}
	id, _ := jsonrpc.MakeID(p["requestId"]) // an invalid ID matches no call
	return id
}

func (g *gate) start(ctx context.Context, req *jsonrpc.Request) {
	c, err := parseCall(req)
	if err != nil {
		g.reject(ctx, req.ID, jsonrpc.CodeInvalidParams, err.Error())
		return
	}
	callCtx, cancel := context.WithCancelCause(ctx)
	c.cancel = cancel
	g.mu.Lock()
	full := len(g.calls) >= maxCalls
	if !full {
		g.calls[req.ID] = c
	}
	g.mu.Unlock()
	if full {
		cancel(nil)
		g.send(ctx, toolError(c, toolcheck.NotRun("%d tool calls are already in progress. Try again later.", maxCalls)))
		return
	}
	g.running.Go(func() {
		defer cancel(nil)
		g.serve(ctx, callCtx, c)
	})
}

func (g *gate) disconnected(c *call) bool {
	return g.Disconnected != nil && g.Disconnected(c.request.ID)
}

func (g *gate) lookup(id jsonrpc.ID) *call {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.calls[id]
}

// finish frees a call's ID, then sends its response unless that is nil.
func (g *gate) finish(ctx context.Context, c *call, resp *jsonrpc.Response) {
	g.mu.Lock()
	delete(g.calls, c.request.ID)
	g.mu.Unlock()
	if resp != nil {
		g.send(context.WithoutCancel(ctx), resp) // also if the server has exited since
	}
}

func (g *gate) reject(ctx context.Context, id jsonrpc.ID, code int64, message string) {
	g.send(ctx, &jsonrpc.Response{ID: id, Error: &jsonrpc.Error{Code: code, Message: message}})
}

func (g *gate) send(ctx context.Context, msg jsonrpc.Message) {
	if err := g.client.Write(ctx, msg); err != nil && ctx.Err() == nil {
		g.Logf("cannot write to the MCP client: %v", err)
	}
}
