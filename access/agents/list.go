package agents

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// parallelRequests is the number of agents that List and RenewMany work on at a time.
const parallelRequests = 8

// Info is what the ledger knows about an agent. Account and chain are those of its newest token.
// Without a token, the chain is that of its newest delegation, if it has one.
type Info struct {
	ID       nhi.ID
	Name     string
	Status   string // the identity's status, or why the chain of an active identity is not valid
	Revoked  bool   // the identity itself is revoked
	Personal bool   // sign-in created it; it has no key and renews itself
	Account  nhi.ID
	Chain    []*cretov1.Link // root first

	DataClass      kind.DataClass   // of the newest token; zero without one
	Tokens         []*cretov1.Token // at least the newest, and all that have not ended
	HasKey         bool             // it can sign events itself
	StartedByToken bool             // it is a workload's sub-agent

	index     uint64 // of its registration
	suspended bool   // the identity itself
	dropped   bool   // its newest token was revoked or replaced
}

// infoOf returns what an identity alone says. An agent that the authority registered without a key
// looks personal until addDelegation has read its account.
func infoOf(identity *cretov1.Identity) Info {
	info := Info{
		Status: identity.GetStatus(), Revoked: identity.GetStatus() == registry.Revoked.String(),
		HasKey: hasKey(identity), Personal: !hasKey(identity) && len(identity.GetRegisteredBy()) == 0,
		suspended: identity.GetStatus() == registry.Suspended.String(), index: identity.GetRegisteredIndex(),
	}
	copy(info.ID[:], identity.GetId())
	return info
}

func hasKey(identity *cretov1.Identity) bool { return identity.GetSuite() != "" }

// List returns the tenant's agents in order of name. It does not use the store.
// It selects those with a text in their name, in any case. A limit of 0 returns all.
func (m *Manager) List(ctx context.Context, text string, limit uint) ([]Info, error) {
	var list []Info
	req := &cretov1.ListIdentitiesRequest{Tenant: m.Tenant[:], Type: registry.Agent.String(), PageSize: 1000}
	for identity, err := range paging.Items(ctx, cretov1.NewIdentityServiceClient(m.conn()).ListIdentities, req, (*cretov1.ListIdentitiesResponse).GetIdentities) {
		if err != nil {
			return nil, err
		}
		list = append(list, infoOf(identity))
	}
	if err := m.addNames(ctx, list); err != nil {
		return nil, err
	}
	slices.SortFunc(list, func(a, b Info) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.index, b.index)) })
	list = slices.DeleteFunc(list, func(a Info) bool { return !strings.Contains(strings.ToLower(a.Name), strings.ToLower(text)) })
	if limit > 0 {
		list = list[:min(limit, uint(len(list)))]
	}
	tokens, err := m.tokens(ctx)
	if err != nil {
		return nil, err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(parallelRequests)
	for i := range list {
		g.Go(func() (err error) {
			held := &cretov1.ListCredentialsResponse{Tokens: tokens[list[i].ID]}
			if len(held.Tokens) == 0 {
				if held, err = m.credentials(ctx, list[i].ID, false); err != nil {
					return err
				}
			}
			return m.addDelegation(ctx, &list[i], held)
		})
	}
	return list, g.Wait()
}

// Get returns one agent. It does not use the store.
func (m *Manager) Get(ctx context.Context, id nhi.ID) (Info, error) {
	list, err := m.GetMany(ctx, []nhi.ID{id})
	if err != nil {
		return Info{}, err
	}
	return list[0], nil
}

// ErrNotAgent reports an identity of another type.
var ErrNotAgent = errors.New("not agent")

// GetMany returns some agents, in the given order. It does not use the store.
func (m *Manager) GetMany(ctx context.Context, ids []nhi.ID) ([]Info, error) {
	list := make([]Info, len(ids))
	g, groupCtx := errgroup.WithContext(ctx)
	g.SetLimit(parallelRequests)
	for i, id := range ids {
		g.Go(func() (err error) {
			list[i], err = m.getWithoutName(groupCtx, id)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return list, m.addNames(ctx, list)
}

func (m *Manager) getWithoutName(ctx context.Context, id nhi.ID) (Info, error) {
	r, err := m.identity(ctx, id)
	if err != nil {
		return Info{}, err
	}
	if typ := r.GetIdentity().GetType(); typ != registry.Agent.String() {
		return Info{}, fmt.Errorf("identity %s has type %s, %w", id, typ, ErrNotAgent)
	}
	held, err := m.credentials(ctx, id, false)
	if err != nil {
		return Info{}, err
	}
	info := infoOf(r.GetIdentity())
	err = m.addDelegation(ctx, &info, held)
	return info, err
}

func (m *Manager) addNames(ctx context.Context, list []Info) error {
	entries := make([]names.Entry, len(list))
	for i, info := range list {
		entries[i] = names.Entry{ID: info.ID, Index: info.index}
	}
	_, err := names.Fill(ctx, m.conn(), m.Tenant, names.Identity, entries)
	for i, e := range entries {
		list[i].Name = e.Name
	}
	return err
}

func (m *Manager) addDelegation(ctx context.Context, info *Info, held *cretov1.ListCredentialsResponse) error {
	link := held.GetNewestLinkId()
	info.Tokens = held.GetTokens()
	if tokens := info.Tokens; len(tokens) > 0 {
		newest := slices.MaxFunc(tokens, func(a, b *cretov1.Token) int { return cmp.Compare(a.GetCreatedIndex(), b.GetCreatedIndex()) })
		link, info.DataClass = newest.GetLinkId(), kind.TokenDataClass(newest.GetActions())
		info.dropped = newest.GetEndedIndex() != 0
		copy(info.Account[:], newest.GetAccount())
	}
	if len(link) == 0 {
		return nil
	}
	chain, err := m.chain(ctx, link)
	if err != nil {
		return err
	}
	info.Chain = chain.GetLinks()
	if info.Status == registry.Active.String() && !chain.GetLive() {
		info.Status = chain.GetReason()
	}
	if !info.Personal {
		return nil
	}
	last, err := registry.DecodeLink(info.Chain[len(info.Chain)-1].GetBody())
	if err != nil {
		return err
	}
	if last.ByToken() {
		info.Personal = false
		info.StartedByToken = true
		return nil
	}
	if !last.Origin.SignIn() && !info.Account.IsZero() {
		// An administrator can also delegate to a personal agent, so the account decides.
		accounts, err := names.Describe(ctx, m.conn(), m.Tenant, names.Account, []nhi.ID{info.Account})
		if err != nil {
			return fmt.Errorf("read the account of agent %s: %w", info.ID, err)
		}
		account, _ := accounts.Get(info.Account)
		info.Personal = account.Type != AccountType
	}
	// Sign-in limits all scopes to the agent's account.
	if info.Personal && len(last.Scopes) > 0 {
		info.Account, _ = nhi.ParseID(strings.TrimPrefix(last.Scopes[0].Resource, "account:"))
	}
	return nil
}

// Quotas returns the quotas of an account, without those of its ancestors.
func (m *Manager) Quotas(ctx context.Context, account nhi.ID) ([]*cretov1.Counter, error) {
	r, err := cretov1.NewMeterServiceClient(m.conn()).GetQuota(ctx, &cretov1.GetQuotaRequest{Tenant: m.Tenant[:], Account: account[:]})
	return slices.DeleteFunc(r.GetCounters(), func(c *cretov1.Counter) bool { return !bytes.Equal(c.GetAccount(), account[:]) }), err
}
