package agents

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// ErrOtherOwner reports a renewal by a different owner without Renewal.ChangeOwner.
var ErrOtherOwner = errors.New("the agent has a different owner")

// Renewal describes how to renew an agent. Without scopes, the agent keeps those it has.
type Renewal struct {
	Delegation
	ChangeOwner bool // Owner may differ from the current owner
	RevokeOld   bool // revoke the delegations of all earlier tokens instead of letting them expire
	// WithoutOwner lets the authority or its deputy extend a root delegation on the same terms, in place of the owner.
	WithoutOwner bool
}

// Renewed is the result of a renewal.
type Renewed struct {
	*Profile
	// HandedOver reports that the owner changed, so the agent has a new key and no other credentials.
	HandedOver bool
	// Installed reports that an earlier command has requested these credentials, so none were issued.
	Installed bool
	// Narrowed reports that earlier delegations allowed more than the new one, and were revoked.
	Narrowed bool
}

// Renew issues a new delegation and token to the stored agent of that name. If that changes the owner
// at the root of its chain, Renew also ends every credential that the previous owner could have.
func (m *Manager) Renew(ctx context.Context, name string, r Renewal) (*Renewed, error) {
	if err := r.check(); err != nil {
		return nil, err
	}
	unlock, err := m.Store.lockAgent(name)
	if err != nil {
		return nil, err
	}
	defer unlock()
	installed, err := m.installPending(ctx, name)
	if err != nil {
		return nil, err
	}
	p, err := m.Store.Load(name)
	if err != nil {
		return nil, err
	}
	return m.renew(ctx, p, r, installed)
}

// renewingIssuer returns who issues the delegation that follows old.
func (m *Manager) renewingIssuer(ctx context.Context, p *Profile, old *registry.Link, r Renewal) (*issuer, error) {
	if r.WithoutOwner && p.Parent == "" {
		if len(r.Scopes) > 0 || r.Supervised != nil || r.ChangeOwner || p.Handover {
			return nil, errors.New("a change of scope or owner needs the owner's signature")
		}
		return m.extension(ctx, p, old)
	}
	from, err := m.issuer(ctx, p.Parent, renewingOwner(old, r.Owner, r.ChangeOwner))
	if errors.Is(err, ErrNoProfile) {
		if parent, _ := m.identity(ctx, old.Issuer); parent.GetIdentity().GetStatus() == registry.Revoked.String() {
			err = fmt.Errorf("parent agent %q is revoked; create it again, then renew %q", p.Parent, p.Name)
		}
	}
	switch {
	case err != nil || p.Parent != "":
		return from, err
	case old.Issuer == from.ID:
		from.terms = old
	case !r.ChangeOwner:
		return nil, ErrOtherOwner
	case p.remote:
		return nil, ErrRemoteHandover
	}
	if from.Key != nil {
		return from, nil
	}
	owner, err := m.identity(ctx, from.ID)
	if err == nil && hasKey(owner.GetIdentity()) {
		err = ErrNoOwnerKey
	}
	return from, err
}

// renew issues nothing if installed, the result of installPending, is what the renewal asks for.
func (m *Manager) renew(ctx context.Context, p *Profile, r Renewal, installed *Profile) (*Renewed, error) {
	old, err := m.linkToRenew(ctx, p)
	if err != nil {
		return nil, err
	}
	if r, err = m.termsAfterRestore(ctx, p, r); err != nil {
		return nil, err
	}
	issuer, err := m.renewingIssuer(ctx, p, old, r)
	if err != nil {
		return nil, err
	}
	if err := issuer.checkSupervision(r.Supervised); err != nil {
		return nil, err
	}
	scopes := old.Scopes
	if len(r.Scopes) > 0 {
		scopes = issuer.scopesFor(p.Account, r.Scopes)
	} else if !p.remote && issuer.continues.IsZero() {
		scopes = issuer.scopesFor(p.Account, scopes)
	}
	scopes = withSupervision(scopes, old.Scopes, p.Account, r.Supervised)
	p.DataClass = cmp.Or(r.DataClass, p.DataClass)
	if r.DataClass != "" {
		if err := m.checkBoundClass(ctx, p); err != nil {
			return nil, err
		}
	}
	authority, err := m.connect(ctx, m.Authority, nhi.LinkID{})
	if err != nil {
		return nil, err
	}
	changed, err := m.ownerChanges(ctx, p, old, issuer)
	if err != nil {
		return nil, err
	}
	if changed || p.Handover {
		return &Renewed{Profile: p, HandedOver: true}, m.handOver(ctx, authority, issuer, p, scopes, r.TTL)
	}
	finished := false
	if installed != nil && installed.Link == p.Link && installed.DataClass == p.DataClass && sameScopes(scopes, old.Scopes) {
		finished, err = m.isRecent(ctx, old, r.TTL)
	}
	var wider [][]byte
	if changesTerms := len(r.Scopes) > 0 || r.Supervised != nil || r.DataClass != ""; err == nil && !finished && changesTerms {
		wider, err = m.widerLinks(ctx, p, old.Issuer, scopes)
	}
	if err == nil && !finished {
		err = m.delegate(ctx, authority, issuer, p, scopes, r.TTL, wider...)
	}
	if err == nil && r.RevokeOld {
		err = m.revokeOld(ctx, authority, p)
	}
	return &Renewed{Profile: p, Installed: finished, Narrowed: len(wider) > 0}, err
}

// revokeOld revokes the delegations of an agent's earlier tokens, or all others if it keeps no token.
func (m *Manager) revokeOld(ctx context.Context, authority *creto.Agent, p *Profile) error {
	held, err := m.credentials(ctx, p.ID, false)
	if err == nil {
		err = revokeLinks(ctx, authority, p.Link, slices.DeleteFunc(held.GetLinkIds(), func(link []byte) bool {
			return !p.NoToken && !slices.ContainsFunc(held.GetTokens(), func(t *cretov1.Token) bool { return bytes.Equal(t.GetLinkId(), link) })
		}))
	}
	if err != nil {
		return fmt.Errorf("the agent is renewed, but earlier delegations may remain: %w", err)
	}
	return nil
}
