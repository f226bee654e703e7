// Package accessapi records sign-ins in the ledger, for a node that has verified them with the
// tenant's identity provider. It also implements SignInService.
package accessapi

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// State is a tenant's state that includes every acknowledged write.
type State struct {
	ledger.View
	Info *cretov1.ReadInfo
	// Name returns an identity's name, or "" if it has none.
	Name func(nhi.ID) string
	// Email returns a human's contact address, or "".
	Email func(nhi.ID) string
	// Addresses returns all of a human's addresses, including the provider's claims. If it is nil,
	// only the contact address is known.
	Addresses func(nhi.ID) []string
	// Limits says what the lists of a team, and of the teams above it, let it use.
	Limits func(team nhi.ID) []string
	// Addendum returns the data of an event's addendum, or nil if it was erased.
	Addendum func(index uint64, digest nhi.Digest) []byte
}

// Config names the service's dependencies.
type Config struct {
	// Read calls fn with a tenant's state, and returns fn's error unchanged.
	Read func(ctx context.Context, tenant nhi.ID, fn func(State) error) error
	// Submit signs an event as the node and returns its result once it is committed.
	Submit func(ctx context.Context, tenant nhi.ID, kind string, body []byte, addenda []nhi.Addendum) (edge.Result, error)
	// NameTaken reports whether an identity has the name, or one that looks like it.
	NameTaken func(ctx context.Context, tenant nhi.ID, name string) (bool, error)
	// Namesakes returns at least the people whom MatchPeople finds for some labels.
	Namesakes func(ctx context.Context, tenant nhi.ID, labels ...string) ([]nhi.ID, error)
	// OwnedLinks returns the delegations of the chains that start at a person.
	OwnedLinks func(v ledger.View, human nhi.ID, now int64) map[nhi.LinkID]bool
	// ConsoleURL is where a person without an agent signs in.
	ConsoleURL string
}

// Service records sign-ins. Its methods do not authenticate their caller.
type Service struct {
	cretov1.UnsafeSignInServiceServer
	cfg Config
}

// New returns the service.
func New(cfg Config) *Service { return &Service{cfg: cfg} }

// Grant is a short-lived token and what its holder needs to use it.
type Grant struct {
	Token    string
	Expires  time.Time     // by the ledger's clock
	Lifetime time.Duration // from now

	Tenant, Person, Agent, Account nhi.ID
	Link                           nhi.LinkID
	PersonName, AgentName          string
	InferenceURL                   string
	OwnLogin                       bool   // of the account's team
	Notice                         string // about the person's team, for them to read

	// Roles is set for a role token, which has no agent, account or delegation.
	Roles roles.Set
}

// SubAgent is a workload's request for a sub-agent.
type SubAgent struct {
	Name   string
	Scope  []string // actions, each of which the parent must have
	Budget string   // such as 5USD/day; optional
}

// Refusal means that the caller has no access, and that a retry will not change that. Its message is
// for the caller.
type Refusal struct{ Message string }

func (r *Refusal) Error() string { return r.Message }

// These are not Refusals, because the same request works once the cluster is repaired. Config.Submit
// returns ErrDiskFull.
var (
	ErrUncertified = errors.New(refusal.Uncertified)
	ErrDiskFull    = errors.New("the cluster's disks are nearly full; an admin must free space")
)

// ErrUnconfirmed means that only the provider can refresh a login now. It is not a Refusal, because
// the login's token still works, and so does a refresh once the provider is back.
var ErrUnconfirmed = errors.New("the identity provider is unreachable, and must confirm you because it has refused another of your logins; " +
	"try again when it is back")

// errConflict means that another sign-in of the same person got ahead of this one.
var errConflict = errors.New("a concurrent sign-in changed this person")

// GetSignInRules implements cretov1.SignInServiceServer.
func (s *Service) GetSignInRules(ctx context.Context, req *cretov1.GetSignInRulesRequest) (*cretov1.GetSignInRulesResponse, error) {
	resp := new(cretov1.GetSignInRulesResponse)
	err := s.cfg.Read(ctx, nhi.ID(req.GetTenant()), func(state State) error {
		resp.Body, resp.Read = canon.MustMarshal(signin.Rules(state.View)), state.Info
		resp.GroupRoles = canon.MustMarshal(signin.GroupRoles(state.View))
		return nil
	})
	return resp, err
}

// EndToken ends a short-lived token. It does nothing for any other text.
func (s *Service) EndToken(ctx context.Context, token string) error {
	tenant, id, ok := registry.ParseToken(token)
	if !ok {
		return nil
	}
	live := false
	err := s.cfg.Read(ctx, tenant, func(state State) error {
		t, err := registry.ResolveToken(ledger.RegistryView(state.View), id, state.NextIndex())
		live = err == nil && t.Short && t.Live(state.Info.GetTimeNs()) == nil
		return nil
	})
	if err == nil && live {
		_, err = s.submit(ctx, tenant, &kind.SignOutBody{Token: id})
	}
	return err
}

// submit commits an event and returns its detail.
func (s *Service) submit(ctx context.Context, tenant nhi.ID, body kind.Body, addenda ...nhi.Addendum) ([]byte, error) {
	raw, err := kind.Encode(body)
	if err != nil {
		return nil, &Refusal{err.Error()}
	}
	r, err := s.cfg.Submit(ctx, tenant, body.Kind(), raw, addenda)
	switch {
	case err != nil:
		return nil, err
	case r.State != ledger.Sequenced && r.State != ledger.Duplicate:
		return nil, errors.Join(fmt.Errorf("%s was not recorded: %s", body.Kind(), r.State), r.Err)
	case r.Outcome == verify.OutcomeTimeQuality:
		return nil, ErrUncertified
	case r.Outcome == verify.OutcomeConflict && body.Kind() != kind.Token:
		return nil, errConflict
	case !r.Outcome.Accepted():
		return nil, &Refusal{refusal.Decode(body.Kind(), r.Outcome, r.Detail).Text()}
	}
	return r.Detail, nil
}
