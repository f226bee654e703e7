package agents

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// ErrNoToken reports an agent whose static tokens were dropped.
var ErrNoToken = errors.New("the agent has no stored token because its workloads exchange tokens; " +
	"to act as it here, create one with `creto token create --agent NAME --under LINK`")

// NewestToken returns the delegation, account and actions of an identity's newest static token, even
// if it has ended. It does not use the store.
func (m *Manager) NewestToken(ctx context.Context, id nhi.ID) (*registry.Token, error) {
	held, err := m.credentials(ctx, id, false)
	if err != nil {
		return nil, err
	}
	tokens := slices.DeleteFunc(held.GetTokens(), func(t *cretov1.Token) bool { return len(t.GetLinkId()) == 0 })
	if len(tokens) == 0 {
		return nil, fmt.Errorf("identity %s has no token under a delegation; use an agent from `creto agent create`", id)
	}
	newest := slices.MaxFunc(tokens, func(a, b *cretov1.Token) int { return cmp.Compare(a.GetCreatedIndex(), b.GetCreatedIndex()) })
	token := &registry.Token{Agent: id, Account: names.ToID(newest.GetAccount()), Actions: newest.GetActions(), EndedBy: newest.GetEndedIndex()}
	copy(token.Link[:], newest.GetLinkId())
	return token, nil
}

// bindings returns the tenant's workload bindings.
func (m *Manager) bindings(ctx context.Context) ([]*cretov1.WorkloadBinding, error) {
	req := &cretov1.ListWorkloadBindingsRequest{Tenant: m.Tenant[:], PageSize: 1000}
	all, err := paging.All(ctx, cretov1.NewWorkloadServiceClient(m.conn()).ListWorkloadBindings, req, (*cretov1.ListWorkloadBindingsResponse).GetBindings)
	if err != nil {
		return nil, fmt.Errorf("list workload bindings: %w", err)
	}
	return all, nil
}

// boundAgents returns the agents that have a workload binding.
func (m *Manager) boundAgents(ctx context.Context) (map[nhi.ID]bool, error) {
	all, err := m.bindings(ctx)
	bound := make(map[nhi.ID]bool)
	for _, b := range all {
		bound[names.ToID(b.GetAgent())] = true
	}
	return bound, err
}

// ExchangesTokens reports whether an agent's static tokens were dropped for token exchange.
func (m *Manager) ExchangesTokens(ctx context.Context, info Info) (bool, error) {
	if !info.dropped {
		return false, nil
	}
	bound, err := m.boundAgents(ctx)
	return bound[info.ID], err
}

// RevokeTokens revokes an agent's static tokens.
func (m *Manager) RevokeTokens(ctx context.Context, authority *creto.Agent, id nhi.ID) error {
	held, err := m.credentials(ctx, id, false)
	if err != nil {
		return err
	}
	return m.revokeTokens(ctx, change.SignedBy(authority), held.GetTokens())
}

// DropToken deletes an agent's token if the store has the agent. Renewals then store no other.
func (m *Manager) DropToken(ctx context.Context, id nhi.ID) error {
	info, err := m.Get(ctx, id)
	if err != nil {
		return err
	}
	if p := m.Store.Find(id, info.Name); p != nil {
		return m.Store.dropToken(p.Name)
	}
	return nil
}

func (s Store) dropToken(name string) error {
	unlock, err := s.lockAgent(name)
	if err != nil {
		return err
	}
	defer unlock()
	p, err := s.read(name)
	if err != nil {
		return err
	}
	p.NoToken = true
	if err := s.save(p); err != nil {
		return err
	}
	if err := os.Remove(s.TokenFile(name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// keepToken stores a new token, or revokes it if the agent keeps none. The ledger still needs its
// record, which has the agent's account and data class.
func (m *Manager) keepToken(ctx context.Context, authority *creto.Agent, p *Profile, token string) error {
	if p.NoToken {
		if err := revokeToken(ctx, change.SignedBy(authority), token); err != nil {
			return err
		}
	}
	if err := m.Authority.flush(); err != nil || p.NoToken {
		return err
	}
	return m.Store.saveToken(p.Name, token)
}

func revokeToken(ctx context.Context, to change.Submitter, token string) error {
	return change.Submit(ctx, to, registry.KindTokenRevoke, nhi.ID{}, &registry.TokenRevokeBody{Token: sha256.Sum256([]byte(token))})
}
