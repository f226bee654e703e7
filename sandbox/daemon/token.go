package daemon

import (
	"context"
	"crypto/rand"

	"google.golang.org/grpc/metadata"

	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/sandbox/daemon/secrets"
	"github.com/creto-systems/creto/sandbox/kind"
)

// issueToken returns a new token for the sandbox's model calls, or for its actions. The ledger gets
// only its digest.
func (s *session) issueToken(ctx context.Context, actions bool) ([]byte, error) {
	text, err := registry.NewToken(rand.Reader, s.node.Tenant)
	if err != nil {
		return nil, err
	}
	_, id, _ := registry.ParseToken(text)
	ctx, cancel := context.WithTimeout(ctx, s.node.Config.Lease)
	defer cancel()
	if err := s.node.commit(ctx, kind.Token, s.Account, &kind.TokenBody{Claim: s.Claim, Token: id, Actions: actions}); err != nil {
		s.log.Warn("token not issued", "for_actions", actions, "err", err)
		return nil, err
	}
	return []byte(text), nil
}

// newActionToken returns the token for the sandbox's actions, which is issued and renewed on use.
func (s *session) newActionToken() *secrets.Secret {
	return secrets.Issued(kind.RunSecret, "", kind.TokenLifetime/2, func(ctx context.Context) ([]byte, error) {
		return s.issueToken(ctx, true)
	})
}

// asAgent returns a context whose RPCs present the token for the sandbox's actions.
func (s *session) asAgent(ctx context.Context) (context.Context, error) {
	token, err := s.actionToken.Value(ctx)
	if err != nil {
		return nil, err
	}
	return metadata.AppendToOutgoingContext(ctx, "authorization", "Bearer "+string(token)), nil
}
