package mcpgateway

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/modelcontextprotocol/go-sdk/jsonrpc"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/authn/tokentext"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// maxFilteredOperations is the limit of one FilterOperations request.
const maxFilteredOperations = 4096

var (
	errToken       = &httpError{http.StatusUnauthorized, "missing or invalid token; sign in, or send an agent's token as \"Authorization: Bearer creto-api-...\""}
	errUnavailable = &httpError{http.StatusServiceUnavailable, "the cluster is unavailable, so policy cannot be checked; try again later"}
)

// principal is whom a token acts for. It stays the same when the token is renewed.
type principal struct {
	agent, account, person string
	run                    uint64 // or 0
}

// caller is the holder of a token. It is also a connection to the cluster that sends the token.
type caller struct {
	principal // set by authenticate
	cluster   grpc.ClientConnInterface
	tenant    nhi.ID
	timeout   time.Duration
	token     string
	id        nhi.Digest // of the token

	// unaccepted is set by authenticate if the agent cannot use its person's connections until they
	// accept it at connectionsURL.
	unaccepted     bool
	connectionsURL string
}

// callerOf returns the caller that a request claims to be. Only the cluster can confirm that.
func (g *Gateway) callerOf(r *http.Request) (*caller, error) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	token = strings.TrimSpace(token)
	if g.OpenClientToken != nil && strings.HasPrefix(token, tokentext.AccessPrefix) {
		var server string
		if token, server = g.OpenClientToken(token); token != "" && server != r.PathValue("server") {
			return nil, &httpError{http.StatusUnauthorized, "this token is only for the MCP server " + server + "; sign in for each server"}
		}
	}
	tenant, id, ok := registry.ParseToken(token)
	if !ok || !strings.EqualFold(scheme, "Bearer") {
		return nil, errToken
	}
	if tenant != g.Tenant { // the token's own text has that ID, and nothing is looked up
		return nil, &httpError{http.StatusUnauthorized, "this gateway does not serve the tenant " + tenant.String() + " that the token names; use that tenant's own gateway"}
	}
	return &caller{cluster: g.Cluster, tenant: tenant, timeout: g.Timeout, token: token, id: id, connectionsURL: g.ConnectionsURL}, nil
}

func (c *caller) withToken(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+c.token)
}

func (c *caller) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	return c.cluster.Invoke(c.withToken(ctx), method, args, reply, opts...)
}

func (c *caller) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return c.cluster.NewStream(c.withToken(ctx), desc, method, opts...)
}

// origin is what a message keeps of its HTTP request, first in Extra and then in its context.
type origin struct {
	caller *caller
	params http.Header // the Mcp-Param-* headers
}

type originKey struct{}

func withOrigin(ctx context.Context, req *jsonrpc.Request) context.Context {
	return context.WithValue(ctx, originKey{}, req.Extra)
}

// callers are the holders of a session's tokens, which all have one principal. As a connection to the
// cluster, it sends the token of the context's request, because the tokens' scopes can differ.
type callers struct{ latest atomic.Pointer[caller] }

// of returns the caller of the context's request, or else the latest one.
func (c *callers) of(ctx context.Context) *caller {
	if o, ok := ctx.Value(originKey{}).(*origin); ok {
		return o.caller
	}
	return c.latest.Load()
}

// Invoke continues a call with the latest token if its own has ended since policy checked it.
func (c *callers) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	if method == cretov1.ApprovalService_RequestApproval_FullMethodName || method == cretov1.ToolService_FilterOperations_FullMethodName {
		return c.of(ctx).Invoke(ctx, method, args, reply, opts...)
	}
	for _, holder := range slices.Compact([]*caller{c.of(ctx), c.latest.Load()}) {
		err := holder.Invoke(ctx, method, args, reply, opts...)
		if code := status.Code(err); code != codes.Unauthenticated && code != codes.NotFound || !holder.ended(ctx) {
			return err
		}
	}
	// With this code the gate keeps the call's request, and retries its report.
	return status.Error(codes.Unavailable, "the agent's token has ended, and it has sent no new one")
}

func (c *callers) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption) (grpc.ClientStream, error) {
	return c.of(ctx).NewStream(ctx, desc, method, opts...)
}

func (c *caller) filter(ctx context.Context, identityFor string, operations ...string) (*cretov1.FilterOperationsResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	resp, err := cretov1.NewToolServiceClient(c).FilterOperations(ctx, &cretov1.FilterOperationsRequest{
		Tenant: c.tenant[:], Operations: operations, IdentityTokenServer: identityFor,
	})
	switch code := status.Code(err); {
	case err == nil:
		return resp, nil
	case code == codes.Unauthenticated, code == codes.NotFound:
		return nil, errToken
	case creto.Unavailable(err):
		return nil, errUnavailable
	}
	return nil, &httpError{http.StatusForbidden, status.Convert(err).Message()}
}

// authenticate checks that the token can call tools, and learns whom it acts for. It must return before
// the caller is shared.
func (c *caller) authenticate(ctx context.Context) error {
	resp, err := c.filter(ctx, "", "mcp") // any operation will do
	c.unaccepted, c.principal = resp.GetUnaccepted(), principal{
		agent:   resp.GetAgent(),
		account: strings.TrimPrefix(resp.GetResource(), "account:"), person: resp.GetPerson(), run: resp.GetRun(),
	}
	return err
}

// ended reports whether the cluster says that a token has expired or was revoked.
func (c *caller) ended(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, recheckTimeout)
	defer cancel()
	_, err := c.filter(ctx, "", "mcp")
	return errors.Is(err, errToken)
}

// forbidden returns the operations that the caller cannot use with any arguments.
func (c *caller) forbidden(ctx context.Context, operations ...string) (map[string]bool, error) {
	set := map[string]bool{}
	for chunk := range slices.Chunk(operations, maxFilteredOperations) {
		resp, err := c.filter(ctx, "", chunk...)
		if err != nil {
			return nil, err
		}
		for _, operation := range resp.GetForbidden() {
			set[operation] = true
		}
	}
	return set, nil
}
