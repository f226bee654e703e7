package identityapi

import (
	"context"
	"encoding/base64"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/nhi/rpcarg"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// ListTokens returns one page of a tenant's tokens.
func (i *Service) ListTokens(ctx context.Context, req *cretov1.ListTokensRequest) (*cretov1.ListTokensResponse, error) {
	var after nhi.Digest
	if req.GetCursor() != "" {
		b, err := base64.RawURLEncoding.Strict().DecodeString(req.GetCursor())
		if err != nil || len(b) != len(after) {
			return nil, rpcarg.ErrCursor
		}
		after = nhi.Digest(b)
	}
	size := int(req.GetPageSize())
	if size == 0 {
		size = 100
	}
	list := registry.ListTokens
	member, _ := i.Viewer(ctx)
	if member != nil {
		list = member.ListTokens
	}
	resp := new(cretov1.ListTokensResponse)
	err := i.read(ctx, req.GetTenant(), nil, cretov1.Consistency_CONSISTENCY_LINEARIZABLE, func(_ ledger.Tenant, v ledger.View, asOf uint64, info *cretov1.ReadInfo) error {
		resp.Read = info
		now := max(info.GetTimeNs(), i.Now())
		tokens := list(ledger.RegistryView(v), after, size, asOf)
		for _, t := range tokens {
			validity, err := authn.ValidityOf(ledger.RegistryView(v), t, asOf, now)
			if err != nil {
				return err
			}
			m := TokenMessage(t, validity)
			if leaf, ok := v.Leaf(t.Created); ok {
				m.CreatedNs = leaf.Time
			}
			resp.Tokens = append(resp.Tokens, m)
		}
		if len(tokens) == size {
			resp.NextCursor = base64.RawURLEncoding.EncodeToString(tokens[size-1].ID[:])
		} else if member == nil {
			resp.ReadTokens = readTokenMessages(v, now)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return resp, nil
}

func readTokenMessages(v ledger.View, now int64) (messages []*cretov1.ReadToken) {
	for _, t := range ledger.ReadTokens(v) {
		m := &cretov1.ReadToken{Id: t.ID[:], UntilNs: t.Expires, CreatedIndex: t.Added, Status: "live"}
		for _, role := range t.Roles.Roles() {
			m.Roles = append(m.Roles, role.String())
		}
		if t.Expires != 0 && now >= t.Expires {
			m.Status = "expired"
		} else if authn.ReadTokenRoles(v, t, signin.RolesOf) == 0 {
			m.Status = "suspended"
		}
		messages = append(messages, m)
	}
	return messages
}

// TokenMessage describes a token without its secret.
func TokenMessage(t *registry.Token, validity authn.Validity) *cretov1.Token {
	m := &cretov1.Token{
		Id: t.ID[:], Agent: t.Agent[:], Actions: t.Actions, UntilNs: t.Until, CreatedIndex: t.Created, EndedIndex: t.EndedBy,
		Status: validity.Status, EffectiveUntilNs: validity.Until, Reason: validity.Reason,
	}
	if !t.Link.IsZero() {
		m.LinkId = t.Link[:]
	}
	if !t.Account.IsZero() {
		m.Account = t.Account[:]
	}
	return m
}
