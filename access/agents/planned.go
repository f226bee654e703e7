package agents

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// The methods of this file need no private key and no store, and never read what their own events
// wrote. They can therefore build a [change.Plan], which Manager.Authority confirms.

// Issued is an agent's new API token.
type Issued struct {
	Agent nhi.ID
	Token string
	Link  *registry.Link // the delegation, with which the token expires

	// A workload's binding needs the token's delegation, account and actions.
	LinkID  nhi.LinkID
	Account nhi.ID
	Actions []string
}

// CreateKeyless creates a top-level agent that has an API token but no signing key.
func (m *Manager) CreateKeyless(ctx context.Context, to change.Submitter, spec Spec) (*Issued, error) {
	if err := cmp.Or(CheckName(spec.Name), spec.check()); err != nil {
		return nil, err
	}
	if err := m.checkAssignable(ctx, spec.Owner.ID); err != nil {
		return nil, err
	}
	tenant, err := cretov1.NewIdentityServiceClient(m.conn()).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: m.Tenant[:]})
	if err != nil {
		return nil, err
	}
	parent := cmp.Or(spec.ParentAccount, m.Tenant)
	p, err := m.newProfile(ctx, spec, parent)
	if err != nil {
		return nil, err
	}
	p.DataClass = spec.DataClass
	accounts, err := names.Describe(ctx, m.conn(), m.Tenant, names.Account, []nhi.ID{p.Account, parent})
	if err != nil {
		return nil, fmt.Errorf("read account: %w", err)
	}
	if _, ok := accounts.Get(parent); !ok {
		return nil, fmt.Errorf("no account has the ID %s", parent)
	}
	_, accountExists := accounts.Get(p.Account)
	from := &issuer{Signer: Signer{ID: spec.Owner.ID}}
	link := m.linkTo(nhi.Digest(tenant.GetLedgerId()), from, p.ID, nhi.KeyID{}, time.Unix(0, tenant.GetRead().GetTimeNs()), spec.TTL)
	link.Scopes = spec.ScopesOn(p.Account)
	if err = m.checkDeputyScopes(link.Scopes); err == nil && accountExists {
		err = m.checkRegistrarQuotas(ctx, p, spec.Quotas)
	}
	if err != nil {
		return nil, err
	}

	registration := &registry.RegisterBody{ID: p.ID, Type: registry.Agent}
	if err := change.Submit(ctx, to, registry.KindRegister, nhi.ID{}, registration, names.NewAddendum(p.Name)); err != nil {
		return nil, fmt.Errorf("register identity: %w", err)
	}
	if err := m.ensureAccount(ctx, to, p, parent, accountExists, spec.Quotas); err != nil {
		return nil, err
	}
	return m.assign(ctx, to, from, p, link)
}

// Reassign gives an agent from CreateKeyless a delegation with another owner or scope, and a new
// token. The agent keeps its identity and account. Its earlier tokens work until they expire.
func (m *Manager) Reassign(ctx context.Context, to change.Submitter, id nhi.ID, d Delegation) (*Issued, error) {
	if err := cmp.Or(d.check(), m.checkAssignable(ctx, d.Owner.ID)); err != nil {
		return nil, err
	}
	info, err := m.Get(ctx, id)
	if err != nil {
		return nil, err
	}
	p, err := m.remoteProfile(ctx, info, d.DataClass)
	if err != nil {
		return nil, err
	}
	old, _, err := m.link(ctx, p.Link)
	if err != nil {
		return nil, err
	}
	from := &issuer{Signer: Signer{ID: d.Owner.ID}}
	link, err := m.newLink(ctx, old.Ledger, from, p, d.TTL)
	if err != nil {
		return nil, err
	}
	link.Scopes = d.ScopesOn(p.Account)
	return m.assign(ctx, to, from, p, link)
}

// ScopesOn returns the scopes that a top-level agent with an account gets.
func (d Delegation) ScopesOn(account nhi.ID) []registry.Scope {
	return withSupervision(new(issuer).scopesFor(account, d.Scopes), nil, account, d.Supervised)
}

// checkAssignable returns why an administrator cannot name a person as the owner of a new agent.
func (m *Manager) checkAssignable(ctx context.Context, owner nhi.ID) error {
	r, err := m.identity(ctx, owner)
	switch who := r.GetIdentity(); {
	case err != nil:
		return err
	case who.GetType() != registry.Human.String() || who.GetStatus() != registry.Active.String():
		return errors.New("the owner must be an active person")
	case hasKey(who) && owner != m.Authority.ID:
		return errors.New("the owner has a signing key and must sign the delegation; choose another owner, or run `creto agent create --as KEY_FILE`")
	}
	return nil
}

// assign registers a root link for its owner, and a token under it.
func (m *Manager) assign(ctx context.Context, to change.Submitter, from *issuer, p *Profile, link *registry.Link) (*Issued, error) {
	id, err := m.assignLink(ctx, to, from, link)
	if err != nil {
		return nil, fmt.Errorf("create delegation: %w", err)
	}
	token, err := m.createToken(ctx, to, p, id, link)
	return &Issued{
		Agent: p.ID, Token: token, Link: link, LinkID: id, Account: p.Account, Actions: actionsUnder(p, link.Scopes),
	}, err
}

// Extend issues a delegation on the same terms as the agent's current one, and a new token. The
// earlier token works until it expires. The result has no token if the agent's workloads exchange tokens.
func (m *Manager) Extend(ctx context.Context, to change.Submitter, info Info, ttl time.Duration) (*Issued, error) {
	if err := cmp.Or(info.CheckRenewable(), Delegation{TTL: ttl}.check()); err != nil {
		return nil, err
	}
	p, err := m.remoteProfile(ctx, info, "")
	if err != nil {
		return nil, err
	}
	old, _, err := m.link(ctx, p.Link)
	if err != nil {
		return nil, err
	}
	from, err := m.extension(ctx, p, old)
	if err != nil {
		return nil, err
	}
	if err := m.checkDeputyScopes(old.Scopes); err != nil {
		return nil, err
	}
	link, err := m.newLink(ctx, old.Ledger, from, p, ttl)
	if err != nil {
		return nil, err
	}
	issued, err := m.assign(ctx, to, from, p, link)
	if err != nil || !p.NoToken {
		return issued, err
	}
	return &Issued{Agent: p.ID, Link: link}, revokeToken(ctx, to, issued.Token)
}

// DueForRenewal returns an agent, and whether its delegation has expired or expires within a time by
// the ledger's clock. An agent that was suspended or revoked, or whose delegation was, is never due.
func (m *Manager) DueForRenewal(ctx context.Context, id nhi.ID, within time.Duration) (info Info, due bool, err error) {
	if info, err = m.Get(ctx, id); err != nil {
		return info, false, err
	}
	lapsing := info.Status == registry.Active.String() || info.Status == registry.CodeExpired.String()
	if !lapsing || info.CheckRenewable() != nil {
		return info, false, nil
	}
	now, err := m.now(ctx)
	if err != nil {
		return info, false, err
	}
	return info, info.Chain[0].GetExpiresMs() <= time.Unix(0, now).Add(within).UnixMilli(), nil
}

// CheckReplaceable returns why the agent cannot get another token under its current delegation.
func (info Info) CheckReplaceable() error {
	switch {
	case info.Personal:
		return errors.New("a personal agent gets its tokens when its owner signs in")
	case info.Status != registry.Active.String() && info.Status != StatusStopped:
		return fmt.Errorf("agent %q cannot act (%s), so a new token would not work", info.Name, info.Status)
	case len(info.Chain) == 0 || len(info.Tokens) == 0:
		return fmt.Errorf("agent %q has no token to replace; create one with `creto token create`", info.Name)
	}
	return nil
}

// ReplaceToken revokes all of an agent's tokens, and creates one like the newest.
func (m *Manager) ReplaceToken(ctx context.Context, to change.Submitter, info Info) (*Issued, error) {
	if err := info.CheckReplaceable(); err != nil {
		return nil, err
	}
	p, err := m.remoteProfile(ctx, info, "")
	if err != nil {
		return nil, err
	}
	if p.NoToken {
		return nil, fmt.Errorf("agent %q has no static token, because its workloads exchange tokens", info.Name)
	}
	link, _, err := m.link(ctx, p.Link)
	if err != nil {
		return nil, err
	}
	if err := m.checkDeputyScopes(link.Scopes); err != nil {
		return nil, err
	}
	// Revocation comes first, so that a failure never leaves a leaked token valid.
	if err := m.revokeTokens(ctx, to, info.Tokens); err != nil {
		return nil, err
	}
	token, err := m.createToken(ctx, to, p, p.Link, link)
	return &Issued{Agent: p.ID, Token: token, Link: link}, err
}

// Revoke revokes an agent's identity unless it is revoked already. That ends its tokens and the
// delegations of its sub-agents.
func Revoke(ctx context.Context, to change.Submitter, info Info, reason string) error {
	if info.Revoked {
		return nil
	}
	return change.Submit(ctx, to, registry.KindRevoke, nhi.ID{}, &registry.StatusBody{ID: info.ID, Reason: reason})
}
