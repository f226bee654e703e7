package rest

import (
	"context"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// authenticate returns nil for a token that is valid in the tenant, errUnauthorized for one that is
// not, and another error if the node cannot tell.
func (h *handler) authenticate(ctx context.Context, tenant nhi.ID, token string) (err error) {
	var valid bool
	switch {
	case token == "":
	case h.Authenticate != nil:
		valid, err = h.Authenticate(ctx, tenant, token)
	default:
		valid = h.Opens(ctx, tenant, token)
	}
	if err == nil && !valid {
		return errUnauthorized
	}
	return err
}

// authenticateAgent is authenticate for routes that require an agent token.
func (h *handler) authenticateAgent(ctx context.Context, text string) (token *registry.Token, err error) {
	if h.AuthenticateAgent != nil {
		token, err = h.AuthenticateAgent(ctx, text)
	} else {
		token = h.Token(ctx, text)
	}
	if err == nil && token == nil {
		return nil, errUnauthorized
	}
	return token, err
}
