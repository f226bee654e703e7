package mcpgate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"github.com/modelcontextprotocol/go-sdk/mcp"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger/refusal"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

const (
	// statusTimeout limits a check of the agent, because the messages behind it wait.
	statusTimeout = 10 * time.Second
	// statusLifetime is how long a check also serves notifications, which can come in bursts.
	statusLifetime = time.Second
)

// uncheckedMethods pass while the agent is stopped. They keep a session usable for when it is resumed,
// or finish work that has started.
var uncheckedMethods = []string{
	"initialize", "notifications/initialized", "server/discover", "ping", "logging/setLevel", "tools/list", "roots/list",
	"subscriptions/listen", "notifications/subscriptions/acknowledged", "resources/unsubscribe",
	"notifications/tools/list_changed", "notifications/prompts/list_changed", "notifications/resources/list_changed", "notifications/roots/list_changed",
	"notifications/cancelled", "notifications/progress", "notifications/elicitation/complete",
	"tasks/get", "tasks/result", "tasks/cancel", "notifications/tasks", "notifications/tasks/status",
}

var errUnavailable = errors.New("the cluster is unavailable, so the agent's access cannot be checked; try again later")

// agentStatus is the result of a check of the agent.
type agentStatus struct {
	err  error
	time time.Time
}

// refuseStopped refuses a request or drops a notification of either side if the agent is stopped. It
// reports whether it did.
func (g *gate) refuseStopped(ctx context.Context, req *jsonrpc.Request, from mcp.Connection) bool {
	if slices.Contains(uncheckedMethods, req.Method) {
		return false
	}
	err := g.checkAgent(ctx, req.IsCall())
	if err == nil || !req.IsCall() {
		return err != nil
	}
	if message := fmt.Sprintf("Creto refused %.64s: %v", req.Method, err); from == g.client {
		g.reject(ctx, req.ID, jsonrpc.CodeInvalidRequest, message)
	} else {
		// The server may be writing, and so not reading. If it has exited, the next read fails.
		go func() {
			_ = from.Write(ctx, &jsonrpc.Response{ID: req.ID, Error: &jsonrpc.Error{Code: jsonrpc.CodeInvalidRequest, Message: message}})
		}()
	}
	return true
}

// checkAgent returns why the agent cannot act, or nil. Unless fresh is set, a recent result will do.
func (g *gate) checkAgent(ctx context.Context, fresh bool) error {
	if last := g.lastStatus.Load(); last != nil && time.Since(last.time) < statusLifetime && (!fresh || last.err == errUnavailable) {
		return last.err
	}
	limited, cancel := context.WithTimeout(ctx, min(g.Timeout, statusTimeout))
	defer cancel()
	resp, err := cretov1.NewToolServiceClient(g.Cluster).FilterOperations(limited, &cretov1.FilterOperationsRequest{Tenant: g.Tenant[:]})
	switch code := status.Code(err); {
	case ctx.Err() != nil:
		return ctx.Err()
	case resp.GetStopped():
		err = errors.New(refusal.Stopped().Text())
	case code == codes.Unauthenticated, code == codes.NotFound:
		err = errors.New("the agent is suspended, or its token is invalid, expired or revoked; see `creto agent show`")
	case creto.Unavailable(err):
		err = errUnavailable
	}
	g.lastStatus.Store(&agentStatus{err, time.Now()})
	return err
}
