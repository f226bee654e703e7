package cmdenv

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	creto "github.com/creto-systems/creto/sdk/go"
)

// DialAsAgent connects with only an agent's token, and returns the token's tenant. The token is the
// stored one of --agent, or else the configured one. It sends no request.
func (env *Env) DialAsAgent(ctx context.Context) (*creto.Client, nhi.ID, error) {
	s := &env.Settings
	if env.agent != nil {
		store, err := env.KeyStore()
		if err != nil {
			return nil, nhi.ID{}, err
		}
		s.token, s.tokenFile = "", store.TokenFile(env.agent.Name)
	}
	if s.tokenFile != "" && (s.token == "" || s.From["token_file"] == "--token-file") {
		b, err := textfile.Read(s.tokenFile, 4096)
		if err != nil {
			return nil, nhi.ID{}, LocalError(fmt.Errorf("read token: %w", err))
		}
		s.token = strings.TrimSpace(string(b))
	}
	tenant, _, ok := registry.ParseToken(s.token)
	if !ok {
		return nil, nhi.ID{}, UsageError(errors.New("an agent's API token is required"),
			"pass --agent NAME, or set CRETO_TOKEN or CRETO_TOKEN_FILE to the token from `creto agent create`")
	}
	s.Cert, s.key, s.tokenFile = "", "", ""
	c, err := env.dial(ctx)
	return c, tenant, err
}
