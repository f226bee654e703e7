package agents

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/internal/names"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Info is what the ledger knows about an agent. Account and chain are those of its newest token,
// and are empty for an agent that never had one.
type Info struct {
	ID      nhi.ID
	Name    string
	Status  string // the identity's status, or why the chain of an active identity is not valid
	Revoked bool   // the identity itself is revoked
	Account nhi.ID
	Chain   []*cretov1.Link // root first

	DataClass kind.DataClass // of the newest token; zero without one
}

// List returns the tenant's agents in order of name. It does not use the store.
func (m *Manager) List(ctx context.Context) ([]Info, error) {
	identities, err := names.Load(ctx, m.Client, m.Tenant, names.Identity, names.MaxEntries)
	if err != nil {
		return nil, err
	}
	tokens, err := m.tokens(ctx)
	if err != nil {
		return nil, err
	}
	var list []Info
	for _, e := range identities.Entries() {
		if e.Type != registry.Agent.String() {
			continue
		}
		info := Info{ID: e.ID, Name: e.Name, Status: e.Status}
		if err := m.addDelegation(ctx, &info, tokens[e.ID]); err != nil {
			return nil, err
		}
		list = append(list, info)
	}
	return list, nil
}

// Get returns one agent. It does not use the store.
func (m *Manager) Get(ctx context.Context, id nhi.ID) (Info, error) {
	r, err := m.identity(ctx, id)
	if err != nil {
		return Info{}, err
	}
	identity := r.GetIdentity()
	if identity.GetType() != registry.Agent.String() {
		return Info{}, fmt.Errorf("identity %s has type %s, not agent", id, identity.GetType())
	}
	tokens, err := m.tokens(ctx)
	if err != nil {
		return Info{}, err
	}
	info := Info{ID: id, Status: identity.GetStatus()}
	if info.Name, err = names.FetchName(ctx, m.Client, m.Tenant, identity.GetRegisteredIndex(), id); err != nil {
		return Info{}, err
	}
	err = m.addDelegation(ctx, &info, tokens[id])
	return info, err
}

func (m *Manager) addDelegation(ctx context.Context, info *Info, tokens []*cretov1.Token) error {
	info.Revoked = info.Status == registry.Revoked.String()
	if len(tokens) == 0 {
		return nil
	}
	newest := slices.MaxFunc(tokens, func(a, b *cretov1.Token) int { return cmp.Compare(a.GetCreatedIndex(), b.GetCreatedIndex()) })
	chain, err := m.chain(ctx, newest.GetLinkId())
	if err != nil {
		return err
	}
	copy(info.Account[:], newest.GetAccount())
	info.Chain, info.DataClass = chain.GetLinks(), kind.TokenDataClass(newest.GetActions())
	if info.Status == registry.Active.String() && !chain.GetLive() {
		info.Status = chain.GetReason()
	}
	return nil
}

// tokens returns the tenant's tokens by holder.
func (m *Manager) tokens(ctx context.Context) (map[nhi.ID][]*cretov1.Token, error) {
	tokens := make(map[nhi.ID][]*cretov1.Token)
	req := &cretov1.ListTokensRequest{Tenant: m.Tenant[:], PageSize: 1000}
	for {
		r, err := cretov1.NewGatewayServiceClient(m.Client).ListTokens(ctx, req)
		if err != nil {
			return nil, fmt.Errorf("list tokens: %w", err)
		}
		for _, t := range r.GetTokens() {
			var holder nhi.ID
			copy(holder[:], t.GetAgent())
			tokens[holder] = append(tokens[holder], t)
		}
		if req.Cursor = r.GetNextCursor(); req.Cursor == "" {
			return tokens, nil
		}
	}
}

// Quotas returns the quotas of an account, without those of its ancestors.
func (m *Manager) Quotas(ctx context.Context, account nhi.ID) ([]*cretov1.Counter, error) {
	r, err := cretov1.NewMeterServiceClient(m.Client).GetQuota(ctx, &cretov1.GetQuotaRequest{Tenant: m.Tenant[:], Account: account[:]})
	return slices.DeleteFunc(r.GetCounters(), func(c *cretov1.Counter) bool { return !bytes.Equal(c.GetAccount(), account[:]) }), err
}
