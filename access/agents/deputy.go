package agents

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// OnlyRegistrar reports whether an identity signs as a registrar and not as a tenant admin. It returns
// false if it cannot tell, which leaves the decision to the ledger.
func OnlyRegistrar(ctx context.Context, conn grpc.ClientConnInterface, tenant, id nhi.ID) bool {
	identities := cretov1.NewIdentityServiceClient(conn)
	r, err := identities.GetIdentity(ctx, &cretov1.GetIdentityRequest{Tenant: tenant[:], Id: id[:]})
	held := r.GetIdentity().GetRoles()
	if err != nil || !slices.Contains(held, roles.Registrar.String()) {
		return false
	}
	if !slices.Contains(held, roles.TenantAdmin.String()) {
		return true
	}
	t, err := identities.GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: tenant[:]})
	return err == nil && !t.GetDelegatedAdmin()
}

// checkRegistrarQuotas rejects a registrar's change to a quota that an existing account has.
func (m *Manager) checkRegistrarQuotas(ctx context.Context, p *Profile, quotas []kind.QuotaBody) error {
	if len(quotas) == 0 || !m.Authority.Deputy || !OnlyRegistrar(ctx, m.conn(), m.Tenant, m.Authority.ID) {
		return nil
	}
	have, err := m.Quotas(ctx, p.Account)
	if err != nil {
		return err
	}
	for _, q := range quotas {
		if _, old, differs := keepQuota(have, q); old != nil && differs {
			return fmt.Errorf("agent %q takes over an account that has another limit for %s, and a registrar cannot change an existing "+
				"budget or quota; omit that limit to keep the account's, choose another name, or ask a tenant admin", p.Name, q.Meter)
		}
	}
	return nil
}

// extension returns the issuer who continues an agent's root delegation without the owner's key.
func (m *Manager) extension(ctx context.Context, p *Profile, old *registry.Link) (*issuer, error) {
	owner, err := m.identity(ctx, old.Issuer)
	if err != nil {
		return nil, err
	}
	if err := checkExtendable(owner.GetIdentity()); err != nil {
		return nil, err
	}
	held, err := m.credentials(ctx, p.ID, false)
	if err != nil {
		return nil, err
	}
	from := &issuer{Signer: Signer{ID: old.Issuer}, terms: old, continues: p.Link}
	// Another machine, or an interrupted renewal, can have issued a newer delegation.
	if raw := held.GetNewestLinkId(); len(raw) == len(p.Link) && nhi.LinkID(raw) != p.Link {
		newest, _, err := m.link(ctx, nhi.LinkID(raw))
		switch {
		case err != nil:
			return nil, err
		case newest.Depth > 0:
		case newest.Issuer != old.Issuer || !sameScopes(newest.Scopes, old.Scopes):
			return nil, fmt.Errorf("agent %q has the newer delegation %x with another owner or scope, so its owner must sign the renewal", p.Name, raw)
		default:
			from.terms, from.continues = newest, nhi.LinkID(raw)
		}
	}
	chain, err := m.chain(ctx, from.continues[:])
	if err == nil && chain.GetLinks()[0].GetRevokedIndex() != 0 {
		err = fmt.Errorf("the delegation of agent %q was revoked and cannot be extended; its owner must sign a new one", p.Name)
	}
	return from, err
}

// checkExtendable returns why the delegations of an owner cannot be extended.
func checkExtendable(owner *cretov1.Identity) error {
	switch {
	case owner.GetType() != registry.Human.String():
		return errors.New("the agent's owner is a service, which must sign the renewal; pass its key file with --as")
	case owner.GetStatus() != registry.Active.String():
		return fmt.Errorf("the agent's owner is %s; hand the agent over with --as NEW_OWNER", owner.GetStatus())
	}
	return nil
}
