// Package approvalapi implements ApprovalService, and lets the console and the notification
// channels record decisions for people who have no signing key.
package approvalapi

import (
	"context"
	"time"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/calltoken"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Reads opens a tenant's state.
type Reads interface {
	Snapshot(ctx context.Context, tenant nhi.ID, c cretov1.Consistency, fn func(*ledger.Snapshot, ledger.Tenant, *cretov1.ReadInfo) error) error
	// Changed returns a channel that is closed when the node next applies a command.
	Changed(ctx context.Context, tenant nhi.ID) <-chan struct{}
}

// Event is an event that the node signs for a token.
type Event struct {
	Key     string // idempotency key, scoped to the token's agent
	Kind    string
	Body    []byte
	Intent  nhi.Digest // what makes a retry the same event
	Addenda []nhi.Addendum
	Link    nhi.LinkID // replaces the token's delegation, unless it is zero
}

// Config names the service's dependencies. The caller of an RPC is authorized before it runs.
type Config struct {
	Reads Reads
	// Roster lists the people.
	Roster names.RosterFunc
	// Oversight evaluates policy. Without it, no request reads as voided.
	Oversight    *oversight.Oversight
	OpenAddendum func(ledgerID nhi.Digest, tenant nhi.ID, sealed keyring.SealedAddendum) (nhi.Addendum, error)
	// WaitTurn limits concurrent reads of large addenda, in total and for each reader. It may be nil.
	WaitTurn func(ctx context.Context, reader nhi.ID) (release func(), err error)
	// Caller returns the identity that makes an RPC, or zero for a read token.
	Caller func(ctx context.Context, tenant nhi.ID) nhi.ID
	// Member returns the person to whose data the member role limits an RPC, or zero.
	Member func(ctx context.Context) nhi.ID
	// Token returns the caller's agent or service token.
	Token func(ctx context.Context, tenant nhi.ID) (*registry.Token, error)
	// CheckMeter returns a status error if a token cannot reserve on a meter because it is unknown.
	// It may be nil.
	CheckMeter func(v ledger.View, token *registry.Token, meter string) error
	// SubmitForToken signs an event for a token and returns its result once it is committed.
	SubmitForToken func(ctx context.Context, tenant nhi.ID, token *registry.Token, e Event) (*cretov1.Result, error)
	// SubmitAsNode signs an event as the node and returns its result once it is committed.
	SubmitAsNode func(ctx context.Context, tenant nhi.ID, kind string, body []byte, addenda []nhi.Addendum) (edge.Result, error)
	// SubmitEvent is SubmitAsNode for an event that lacks only its client time and nonce.
	SubmitEvent func(ctx context.Context, ev *nhi.Event, addenda []nhi.Addendum) (edge.Result, error)
	// RequestURL returns a request's page in the console, or "".
	RequestURL func(tenant nhi.ID, request uint64) string
	// ConsoleURL is the console's address, ending in /console/, or "".
	ConsoleURL string
	// Tokens signs call tokens.
	Tokens *calltoken.Issuer
	// Delegation classifies the root link of a chain. It is required with Tokens.
	Delegation func(ledger.View, *registry.Link) authn.Delegation
}

// Service implements cretov1.ApprovalServiceServer. Its methods do not authorize their caller, so
// code that calls them directly must.
type Service struct {
	cretov1.UnsafeApprovalServiceServer
	cfg  Config
	keys keyLocks
}

// New returns the service.
func New(cfg Config) *Service { return &Service{cfg: cfg} }

// Read calls fn with a tenant's state.
func (s *Service) Read(ctx context.Context, tenant nhi.ID, c cretov1.Consistency, fn func(*State) error) error {
	return s.cfg.Reads.Snapshot(ctx, tenant, c, func(snap *ledger.Snapshot, t ledger.Tenant, info *cretov1.ReadInfo) error {
		v, err := snap.View(t)
		if err != nil {
			return err
		}
		state := &State{View: v, Info: info, cfg: &s.cfg, snap: snap, names: make(map[string]string), engines: make(map[nhi.Digest]*authz.Engine)}
		defer state.reads.endTurn()
		if err := fn(state); err != nil {
			return err
		}
		return state.err
	})
}

// Current is Read for the state that includes every acknowledged write.
func (s *Service) Current(ctx context.Context, tenant nhi.ID, fn func(*State) error) error {
	return s.Read(ctx, tenant, cretov1.Consistency_CONSISTENCY_LINEARIZABLE, fn)
}

// Await returns once done accepts this node's state, or after the wait.
func (s *Service) Await(ctx context.Context, tenant nhi.ID, wait time.Duration, done func(*State) bool) error {
	for deadline := time.After(wait); ; {
		changed := s.cfg.Reads.Changed(ctx, tenant)
		var accepted bool
		err := s.Read(ctx, tenant, cretov1.Consistency_CONSISTENCY_STALE, func(state *State) error {
			accepted = done(state)
			return nil
		})
		if err != nil || accepted {
			return err
		}
		select {
		case <-changed:
		case <-deadline:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
