// Package workloadapi exchanges a workload's JWT for a short-lived token of the agent that it is
// bound to, and implements WorkloadService. It runs on each node, outside Apply.
package workloadapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/edge"
	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const defaultPageSize = 100

// Config names the service's dependencies. Read and Submit are as in [accessapi.Config].
type Config struct {
	Issuers []Issuer
	Read    func(ctx context.Context, tenant nhi.ID, fn func(accessapi.State) error) error
	Submit  func(ctx context.Context, tenant nhi.ID, kind string, body []byte, addenda []nhi.Addendum) (edge.Result, error)
	Now     func() int64 // the ledger's clock, in Unix nanoseconds
	// SubmitForToken signs an event for a token's holder, on the token's account.
	SubmitForToken func(ctx context.Context, tenant nhi.ID, token *registry.Token, kind string, body []byte, addenda []nhi.Addendum) (*cretov1.Result, error)
	// People returns those who are not revoked, and whose name or address matches a CI user.
	People func(ctx context.Context, tenant nhi.ID, user string) ([]nhi.ID, error)
}

// Service exchanges tokens and lists bindings. It is safe for concurrent use.
type Service struct {
	cretov1.UnsafeWorkloadServiceServer
	cfg      Config
	verifier verifier
}

// New returns the service. It contacts an issuer only when a JWT needs its keys.
func New(cfg Config) *Service { return &Service{cfg: cfg, verifier: newVerifier(cfg.Issuers)} }

// Exchange returns a token for a JWT. Errors other than [*accessapi.Refusal] are temporary. It refuses
// without an event where it can, so that workloads without access cannot grow the log.
func (s *Service) Exchange(ctx context.Context, tenant nhi.ID, jwt string) (*accessapi.Grant, error) {
	identity, err := s.verifier.verify(ctx, tenant, jwt)
	if err != nil {
		return nil, err
	}
	g := &accessapi.Grant{Tenant: tenant}
	var b *workload.Binding
	var started *job
	err = s.cfg.Read(ctx, tenant, func(state accessapi.State) (err error) {
		if b, err = workload.Match(state.View, identity); err != nil {
			return refuse("%v", err)
		}
		if refused := b.CanIssue(state.View, s.now(state)); refused != nil {
			return refuse("binding %q: %s", b.Body.Name, refused.Explain())
		}
		g.Agent, g.Account, g.AgentName = b.Body.Agent, b.Body.Account, state.Name(b.Body.Agent)
		g.InferenceURL = signin.Rules(state.View).InferenceURL
		started = jobOf(state, b, identity)
		return nil
	})
	if err != nil {
		return nil, err
	}

	if g.Token, err = registry.NewToken(rand.Reader, tenant); err != nil {
		return nil, err
	}
	token := sha256.Sum256([]byte(g.Token))
	body, err := (&workload.ExchangeBody{Name: b.Body.Name, Index: b.Index, Token: token}).Encode()
	if err != nil {
		return nil, err
	}
	r, err := s.submit(ctx, tenant, b, workload.KindExchange, body)
	if err != nil {
		return nil, err
	}
	if started != nil {
		if err := s.recordJob(ctx, tenant, b, token, started); err != nil {
			return nil, err
		}
	}
	var issued workload.Issued
	if err := canon.Unmarshal(r.Detail, &issued); err != nil {
		return nil, fmt.Errorf("read the result of %s: %w", workload.KindExchange, err)
	}
	g.Link, g.Expires, g.Lifetime = issued.Link, time.Unix(0, issued.Expires), time.Duration(issued.Expires-r.Time)
	return g, nil
}

// submit commits an event about a binding, and returns an error unless it was accepted.
func (s *Service) submit(ctx context.Context, tenant nhi.ID, b *workload.Binding, kind string, body []byte, addenda ...nhi.Addendum) (edge.Result, error) {
	r, err := s.cfg.Submit(ctx, tenant, kind, body, addenda)
	switch {
	case err != nil:
		return r, err
	case r.State != ledger.Sequenced && r.State != ledger.Duplicate:
		return r, errors.Join(fmt.Errorf("%s was not recorded: %s", kind, r.State), r.Err)
	case !r.Outcome.Accepted():
		return r, refuse("binding %q: %s", b.Body.Name, refusal.Decode(kind, r.Outcome, r.Detail).Text())
	}
	return r, nil
}

// now is not the state's time alone, which stands still while the ledger is idle.
func (s *Service) now(state accessapi.State) int64 { return max(state.Info.GetTimeNs(), s.cfg.Now()) }

// ListWorkloadBindings implements cretov1.WorkloadServiceServer.
func (s *Service) ListWorkloadBindings(ctx context.Context, req *cretov1.ListWorkloadBindingsRequest) (*cretov1.ListWorkloadBindingsResponse, error) {
	resp, size := new(cretov1.ListWorkloadBindingsResponse), cmp.Or(int(req.GetPageSize()), defaultPageSize)
	tenant := nhi.ID(req.GetTenant())
	unidentified := map[*cretov1.WorkloadBinding]*job{}
	err := s.cfg.Read(ctx, tenant, func(state accessapi.State) error {
		page := workload.List(state.View, req.GetCursor(), size+1)
		if len(page) > size {
			page, resp.NextCursor = page[:size], page[size].Body.Name
		}
		for _, b := range page {
			out := s.describe(state, b)
			if j, index := lastUnidentified(state, b); j != nil {
				out.UnidentifiedJobIndex = index
				unidentified[out] = j
			}
			resp.Bindings = append(resp.Bindings, out)
		}
		resp.Read = state.Info
		return nil
	})
	if err != nil {
		return nil, err
	}
	for out, j := range unidentified { // the person may have signed in, or been mapped, since
		starters, err := s.starters(ctx, tenant, j)
		if err != nil {
			return nil, err
		}
		if len(starters) > 0 {
			out.UnidentifiedJobIndex = 0
		}
	}
	return resp, nil
}

func (s *Service) describe(state accessapi.State, b *workload.Binding) *cretov1.WorkloadBinding {
	selector := &b.Body.Selector
	out := &cretov1.WorkloadBinding{
		Name: b.Body.Name, Issuer: selector.Issuer, Audience: selector.Audience, Subject: selector.Subject, Claims: make(map[string]string),
		Agent: b.Body.Agent[:], LinkId: b.Body.Link[:], Actions: b.Body.Actions, Index: b.Index, CreatedBy: b.By[:],
		StartersIndex: workload.GetStarters(state.View, b.Body.Name).Index,
	}
	if !b.Body.Account.IsZero() {
		out.Account = b.Body.Account[:]
	}
	for _, name := range selector.ClaimNames() {
		out.Claims[name] = describeValues(selector.Values(name))
	}
	chain, refused := b.Delegation(state.View, s.now(state))
	if refused != nil {
		out.Problem = refused.Explain()
		return out
	}
	link := chain.ID()
	out.LinkId = link[:]
	if s.verifier[trustKey{state.Tenant().ID, selector.Issuer}] == nil {
		out.Problem = "the issuer is not trusted in this tenant; add it to workload_issuers in each node's node.yaml"
	}
	return out
}

// describeValues returns a claim's only value, or a JSON array of several.
func describeValues(values []string) string {
	if len(values) == 1 {
		return values[0]
	}
	text, _ := json.Marshal(values) // strings always have an encoding
	return string(text)
}
