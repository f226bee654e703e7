// Package mcpgate applies policy, approvals and metering to the tool calls of an MCP server.
//
// The gate relays JSON-RPC messages instead of running an MCP session with each side. The client
// and the server therefore negotiate versions and capabilities with each other, and methods that
// the gate does not know keep working. Only tools/call and its cancellation are intercepted.
package mcpgate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi"
)

// maxCalls limits the tool calls in progress, and separately those that wait for the client's input.
const maxCalls = 256

// Config describes a gate.
type Config struct {
	// Cluster is authenticated with the agent's token, and retries failed RPCs.
	Cluster grpc.ClientConnInterface
	Tenant  nhi.ID
	// Name identifies the server in policies and usage. It must pass CheckName.
	Name string
	// StateDir stores the idempotency keys of calls that wait for approval.
	StateDir string
	// Wait is how long a call waits for approval before it returns as pending.
	Wait time.Duration
	// Timeout limits one RPC, including retries.
	Timeout time.Duration
	Logf    func(format string, args ...any)
}

type gate struct {
	Config
	client, server mcp.Connection
	keys           keyStore
	// closing is done once the client has disconnected or the gate is stopping.
	closing context.Context
	running sync.WaitGroup

	mu        sync.Mutex
	account   string // of the token; empty until the first call
	calls     map[jsonrpc.ID]*call
	suspended map[string]*execution // by the requestState that the client was given
}

// Run relays messages until either side disconnects or ctx ends. It closes both connections.
func Run(ctx context.Context, cfg Config, client, server mcp.Transport) (err error) {
	g := &gate{Config: cfg, calls: make(map[jsonrpc.ID]*call), suspended: make(map[string]*execution)}
	if g.keys, err = openKeyStore(cfg.StateDir); err != nil {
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

	serverErr := make(chan error, 1)
	go func() {
		serverErr <- g.readServer(relay)
		stop()
	}()
	clientErr := g.readClient(relay)
	serverFailed := relay.Err() != nil && ctx.Err() == nil

	// Let running calls finish, so that their results are reported.
	startClosing()
	defer time.AfterFunc(g.Timeout, stop).Stop()
	g.running.Wait()
	exitErr := g.server.Close()
	readErr := <-serverErr
	switch {
	case serverFailed && !errors.Is(readErr, io.EOF):
		return fmt.Errorf("relay the MCP server's output, which must contain only JSON-RPC messages: %w", readErr)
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
		if req, ok := msg.(*jsonrpc.Request); ok && g.intercept(ctx, req) {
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
		if resp, ok := msg.(*jsonrpc.Response); ok {
			if c := g.lookup(resp.ID); c != nil && c.awaitsResponse.CompareAndSwap(true, false) {
				c.response <- resp
				continue
			}
		}
		g.send(ctx, msg)
	}
}

// intercept handles a request that must not go straight to the server, and reports whether it did.
func (g *gate) intercept(ctx context.Context, req *jsonrpc.Request) bool {
	switch {
	case req.IsCall() && g.lookup(req.ID) != nil:
		g.reject(ctx, req.ID, jsonrpc.CodeInvalidRequest, "a tool call with this request ID is in progress")
	case req.Method == "notifications/cancelled":
		c := g.lookup(cancelledID(req.Params))
		if c == nil {
			return false
		}
		c.cancel(cancellation{req})
	case !strings.EqualFold(req.Method, "tools/call"):
		return false
	case !req.IsCall():
		g.Logf("dropped a tools/call message without an ID")
	default:
		g.start(ctx, req)
	}
	return true
}

func cancelledID(params json.RawMessage) jsonrpc.ID {
	var p map[string]any
	if decode(params, &p) != nil {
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
		g.send(ctx, toolError(req.ID, notRun("%d tool calls are already in progress. Try again later.", maxCalls)))
		return
	}
	g.running.Go(func() {
		defer cancel(nil)
		g.serve(ctx, callCtx, c)
	})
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
		g.send(ctx, resp)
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
