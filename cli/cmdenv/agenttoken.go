package cmdenv

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	creto "github.com/creto-systems/creto/sdk/go"
)

var errNoAgentToken = errors.New("an agent's API token is required")

// AgentToken returns an agent's token and its tenant. The token is the stored one of --agent, or else
// the configured one.
func (s *Settings) AgentToken() (string, nhi.ID, error) {
	token, file := s.token, s.tokenFile
	if s.Agent != nil {
		if s.Agent.NoToken {
			return "", nhi.ID{}, exit.UsageError(agents.ErrNoToken)
		}
		store, err := s.KeyStore()
		if err != nil {
			return "", nhi.ID{}, err
		}
		token, file = "", store.TokenFile(s.Agent.Name)
	}
	if file != "" && (token == "" || s.From["token_file"] == "--token-file") {
		b, err := textfile.Read(file, 4096)
		if err != nil {
			return "", nhi.ID{}, exit.LocalError(fmt.Errorf("read token: %w", err))
		}
		token = strings.TrimSpace(string(b))
		if !isRegularFile(file) { // a pipe can be read only once
			s.token, s.tokenFile = token, ""
		}
	}
	tenant, _, ok := registry.ParseToken(token)
	if !ok {
		return "", nhi.ID{}, exit.UsageError(errNoAgentToken,
			"pass --agent NAME, or set CRETO_TOKEN or CRETO_TOKEN_FILE to the token from `creto agent create`")
	}
	return token, tenant, nil
}

// NeedsLogin returns the error for a person who has no token and no usable login, or else err.
func (s *Settings) NeedsLogin(err error) error {
	switch l := &s.shortLived; {
	case !errors.Is(err, errNoAgentToken) || s.DiscoveryOff() || s.Ready != nil:
		return err
	case l.problem != nil:
		return l.problem
	case l.unused != "":
		return exit.LocalError(errors.New("your Creto login is not used because "+l.unused), "run `creto login URL` with your company's address")
	}
	return exit.LocalError(errors.New("you are not signed in to Creto"), "run `creto login URL` with your company's address, or set CRETO_TOKEN")
}

// AgentIsSupervised reports whether the stored profile of --agent says that it is supervised.
func (s *Settings) AgentIsSupervised() bool { return s.Agent != nil && s.Agent.Supervised }

// DialAsAgent connects with only an agent's token, which is that of [Settings.Session] or else of
// [Env.AgentToken], and returns the token's tenant. It sends no request to the cluster's API.
func (env *Env) DialAsAgent(ctx context.Context) (*creto.Client, nhi.ID, error) {
	source, _, err := env.Settings.Session(ctx)
	if err != nil {
		return nil, nhi.ID{}, err
	}
	s := &env.Settings
	tenant := s.Tenant
	if source == nil {
		var token string
		if token, tenant, err = s.AgentToken(); err != nil {
			return nil, nhi.ID{}, err
		}
		if s.Agent != nil || !s.usesTokenFile() || !isRegularFile(s.tokenFile) {
			s.token, s.tokenFile = token, ""
		}
		s.Cert, s.key = "", ""
	}
	c, err := env.dial(ctx)
	return c, tenant, err
}
