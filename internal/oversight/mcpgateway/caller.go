package mcpgateway

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// maxFilteredOperations is the limit of one FilterOperations request.
const maxFilteredOperations = 4096

var errToken = &httpError{http.StatusUnauthorized, "missing or invalid token; send an agent's token as \"Authorization: Bearer creto-api-...\""}

// caller is the holder of a token. It is also a connection to the cluster that sends the token.
type caller struct {
	cluster grpc.ClientConnInterface
	tenant  nhi.ID
	timeout time.Duration
	token   string
	id      nhi.Digest // of the token
}

// callerOf returns the caller that a request claims to be. Only the cluster can confirm that.
func (g *Gateway) callerOf(r *http.Request) (*caller, error) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	token = strings.TrimSpace(token)
	tenant, id, ok := registry.ParseToken(token)
	if !ok || !strings.EqualFold(scheme, "Bearer") || tenant != g.Tenant {
		return nil, errToken
	}
	return &caller{cluster: g.Cluster, tenant: tenant, timeout: g.Timeout, token: token, id: id}, nil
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

func (c *caller) filter(ctx context.Context, operations []string) (*cretov1.FilterOperationsResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	resp, err := cretov1.NewToolServiceClient(c).FilterOperations(ctx, &cretov1.FilterOperationsRequest{Tenant: c.tenant[:], Operations: operations})
	switch code := status.Code(err); {
	case err == nil:
		return resp, nil
	case code == codes.Unauthenticated, code == codes.NotFound:
		return nil, errToken
	case code == codes.Unimplemented:
		return nil, &httpError{http.StatusServiceUnavailable, "the cluster is older than this gateway; upgrade its nodes"}
	case creto.Unavailable(err):
		return nil, &httpError{http.StatusServiceUnavailable, "the cluster is unavailable, so policy cannot be checked; try again later"}
	}
	return nil, &httpError{http.StatusForbidden, status.Convert(err).Message()}
}

// authenticate checks that the token can call tools, and returns the account that it charges.
func (c *caller) authenticate(ctx context.Context) (account string, err error) {
	resp, err := c.filter(ctx, []string{"mcp"}) // any operation will do
	return strings.TrimPrefix(resp.GetResource(), "account:"), err
}

// forbidden returns the operations that the caller cannot use with any arguments.
func (c *caller) forbidden(ctx context.Context, operations ...string) (map[string]bool, error) {
	set := map[string]bool{}
	for chunk := range slices.Chunk(operations, maxFilteredOperations) {
		resp, err := c.filter(ctx, chunk)
		if err != nil {
			return nil, err
		}
		for _, operation := range resp.GetForbidden() {
			set[operation] = true
		}
	}
	return set, nil
}
