package agents

import (
	"context"
	"fmt"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// credentials returns an agent's tokens and delegations.
func (m *Manager) credentials(ctx context.Context, id nhi.ID, subagents bool) (*cretov1.ListCredentialsResponse, error) {
	return cretov1.NewCredentialServiceClient(m.conn()).ListCredentials(ctx,
		&cretov1.ListCredentialsRequest{Tenant: m.Tenant[:], Holder: id[:], WithSubagents: subagents})
}

// tokens returns the tenant's tokens by holder.
func (m *Manager) tokens(ctx context.Context) (map[nhi.ID][]*cretov1.Token, error) {
	tokens := make(map[nhi.ID][]*cretov1.Token)
	req := &cretov1.ListTokensRequest{Tenant: m.Tenant[:], PageSize: 1000}
	for t, err := range paging.Items(ctx, cretov1.NewGatewayServiceClient(m.conn()).ListTokens, req, (*cretov1.ListTokensResponse).GetTokens) {
		if err != nil {
			return nil, fmt.Errorf("list tokens: %w", err)
		}
		var holder nhi.ID
		copy(holder[:], t.GetAgent())
		tokens[holder] = append(tokens[holder], t)
	}
	return tokens, nil
}

// revokeLinks revokes the given links except one.
func revokeLinks(ctx context.Context, authority *creto.Agent, keep nhi.LinkID, links [][]byte) error {
	for _, raw := range links {
		var b registry.RevokeLinkBody
		if copy(b.Link[:], raw); b.Link == keep {
			continue
		}
		if err := submit(ctx, authority, registry.KindRevokeLink, &b); err != nil {
			return fmt.Errorf("revoke delegation %s: %w", b.Link, err)
		}
	}
	return nil
}

// revokeTokens revokes those of the tokens that have not ended. A token whose delegation is revoked
// can still read, and one whose delegation is suspended can become valid again, so only its own end counts.
func (m *Manager) revokeTokens(ctx context.Context, to change.Submitter, tokens []*cretov1.Token) error {
	now, err := m.now(ctx)
	if err != nil {
		return err
	}
	for _, t := range tokens {
		if t.GetUntilNs() <= now {
			continue
		}
		var b registry.TokenRevokeBody
		copy(b.Token[:], t.GetId())
		if err := change.Submit(ctx, to, registry.KindTokenRevoke, nhi.ID{}, &b); err != nil {
			return fmt.Errorf("revoke token %x: %w", t.GetId(), err)
		}
	}
	return nil
}

// now returns the ledger's time in Unix nanoseconds.
func (m *Manager) now(ctx context.Context) (int64, error) {
	r, err := cretov1.NewIdentityServiceClient(m.conn()).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: m.Tenant[:]})
	return r.GetRead().GetTimeNs(), err
}
