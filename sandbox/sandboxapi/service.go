// Package sandboxapi serves long-lived sandboxes: their lifecycle and templates for clients, their
// state for sandbox nodes, and the relay of process calls between the two.
package sandboxapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"slices"
	"sync"

	"google.golang.org/grpc/codes"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox"
	"github.com/creto-systems/creto/sandbox/workstore"
)

const (
	stale   = cretov1.Consistency_CONSISTENCY_STALE
	current = cretov1.Consistency_CONSISTENCY_LINEARIZABLE
)

// Config names the service's dependencies. The caller of an RPC is authorized before it runs.
type Config struct {
	Sandbox *sandbox.Sandbox
	// Approvals provides reads, the caller's token and the submission of events for a token.
	Approvals approvalapi.Config
	Submit    func(context.Context, *cretov1.SubmitRequest) (*cretov1.SubmitResponse, error)
	// Peer returns the sandbox node that makes a call.
	Peer func(context.Context) (nhi.ID, bool)
	// Payloads reports whether the caller may read event payloads.
	Payloads func(context.Context) bool
	// RevocationIsNear reports whether a chain is about to end with its person's login.
	RevocationIsNear func(v ledger.View, chain *registry.Chain, now int64) bool
	// Now returns Unix nanoseconds.
	Now func() int64
	// Work keeps the saved work of runs.
	Work *workstore.Store
}

// Service implements the gRPC services for long-lived sandboxes and for their nodes. All
// listeners of a server must share one, because it holds the nodes' streams.
type Service struct {
	cretov1.UnimplementedSandboxSessionServiceServer
	cretov1.UnimplementedSandboxProcessServiceServer
	cretov1.UnimplementedSandboxListServiceServer
	cretov1.UnimplementedSandboxWorkspaceServiceServer
	cretov1.UnimplementedRunDeliveryServiceServer
	cretov1.UnimplementedSandboxNodeServiceServer
	cfg Config

	mu       sync.Mutex
	attached map[nodeKey]*attachment // guarded by mu
}

// New returns the service.
func New(cfg Config) *Service { return &Service{cfg: cfg, attached: make(map[nodeKey]*attachment)} }

// state is a tenant's state during one read.
type state struct {
	ledger.View
	snap *ledger.Snapshot
	info *cretov1.ReadInfo
}

func (s *Service) read(ctx context.Context, tenant nhi.ID, c cretov1.Consistency, fn func(*state) error) error {
	return s.cfg.Approvals.Reads.Snapshot(ctx, tenant, c, func(snap *ledger.Snapshot, t ledger.Tenant, info *cretov1.ReadInfo) error {
		v, err := snap.View(t)
		if err != nil {
			return err
		}
		return fn(&state{View: v, snap: snap, info: info})
	})
}

// check runs fn on this server's state, and again on the current state if fn fails. It saves a
// round trip to the leader where an outdated success does no harm.
func (s *Service) check(ctx context.Context, tenant nhi.ID, fn func(*state) error) error {
	if s.read(ctx, tenant, stale, fn) == nil {
		return nil
	}
	return s.read(ctx, tenant, current, fn)
}

// caller is the holder of a token during one RPC.
type caller struct {
	*Service
	tenant nhi.ID
	token  *registry.Token
}

// caller returns the RPC's token, which must allow a kind of event.
func (s *Service) caller(ctx context.Context, tenant []byte, kind string) (*caller, error) {
	token, err := s.cfg.Approvals.Token(ctx, nhi.ID(tenant))
	if err != nil {
		return nil, err
	}
	if !token.Covers(kind) {
		return nil, failure(codes.PermissionDenied, "denied",
			"the token does not allow %s; renew the agent with creto agent renew, or use creto token create --kind 'sandbox.*'", kind)
	}
	return &caller{Service: s, tenant: nhi.ID(tenant), token: token}, nil
}

// submit commits an event and returns its result if it was accepted. Without a key, the event is
// new each time.
func (c *caller) submit(ctx context.Context, kind, key string, encode func() ([]byte, error)) (*cretov1.Result, error) {
	return c.submitWithIntent(ctx, kind, key, encode, "")
}

// submitWithIntent is submit for a request that has more than the event's body.
func (c *caller) submitWithIntent(ctx context.Context, kind, key string, encode func() ([]byte, error), more string, addenda ...nhi.Addendum) (*cretov1.Result, error) {
	body, err := encode()
	if err != nil {
		return nil, invalid(err)
	}
	r, err := c.cfg.Approvals.SubmitForToken(ctx, c.tenant, c.token, approvalapi.Event{
		Key: kind + "\x00" + cmp.Or(key, rand.Text()), Kind: kind, Body: body, Intent: sha256.Sum256(slices.Concat(body, []byte(more))),
		Addenda: addenda,
	})
	if err != nil {
		return nil, err
	}
	return r, resultError(kind, r)
}

// own returns one of the caller's sessions. Another agent's is reported as missing.
func (c *caller) own(st *state, claim uint64) (*sandbox.Info, error) {
	i, ok := sandbox.Get(st, claim)
	if !ok || !c.owns(i) {
		return nil, errNoSandbox(claim)
	}
	return i, nil
}

func (c *caller) owns(i *sandbox.Info) bool {
	return i.Session != nil && i.Agent == c.token.Agent && i.Link == c.token.Link && i.Account == c.token.Account
}
