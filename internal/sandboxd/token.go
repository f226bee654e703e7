package sandboxd

import (
	"context"
	"crypto/rand"

	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/sandbox/kind"
)

// issueToken returns a new token for the sandbox's model calls. The ledger gets only its digest.
func (s *session) issueToken(ctx context.Context) ([]byte, error) {
	text, err := registry.NewToken(rand.Reader, s.node.Tenant)
	if err != nil {
		return nil, err
	}
	_, id, _ := registry.ParseToken(text)
	ctx, cancel := context.WithTimeout(ctx, s.node.Config.Lease)
	defer cancel()
	if err := s.node.commit(ctx, kind.Token, s.Account, &kind.TokenBody{Claim: s.Claim, Token: id}); err != nil {
		s.log.Warn("token for model calls not issued", "err", err)
		return nil, err
	}
	return []byte(text), nil
}
