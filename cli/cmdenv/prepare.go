package cmdenv

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/nhi/authz/roles"
)

// Prepare resolves the settings, and the names in them, before a command runs.
func (env *Env) Prepare(c *cobra.Command) (err error) {
	env.Command = c.CommandPath()
	s := &env.Settings
	if err := s.Resolve(c, env.Getenv); err != nil {
		return err
	}
	env.reportDiscovery()
	s.chooseSession(env.Getenv, c)
	s.supplyFromURL()
	s.As, s.Authority = s.KeyFile(s.As), s.KeyFile(s.Authority)
	if f := lookup(c, "agent"); f != nil && f.Changed {
		if err := s.useAgent(f.Value.String()); err != nil {
			return err
		}
	} else if f := c.Flags().Lookup("agent"); f != nil && f.Changed && !s.LoginHasRole(roles.TenantAdmin) {
		// The command has its own --agent, such as a filter. That agent need not be stored here, and
		// an admin's login reads more than its token.
		_, _ = s.loadAgent(f.Value.String())
	}
	if c.Annotations[ShowsBad] != "" || c.Annotations[LocalOnly] != "" && s.From["account"] != "--account" {
		return nil
	}
	env.enableLabels(c.Context())
	env.enableMeters(c.Context())
	if account := s.Values["account"]; account != "" {
		if s.Account, err = env.ResolveAccount(c.Context(), account); err != nil {
			return fmt.Errorf("%s: %w", s.From["account"], err)
		}
	}
	return nil
}

// KeyStore returns the current tenant's key directory.
func (s *Settings) KeyStore() (agents.Store, error) {
	tenant, err := s.requireTenant()
	if err != nil {
		return agents.Store{}, err
	}
	root := s.keyDir
	if root == "" {
		config, err := os.UserConfigDir()
		if err != nil {
			return agents.Store{}, exit.LocalError(fmt.Errorf("find the key directory: %w", err), "set CRETO_KEY_DIR")
		}
		root = filepath.Join(config, "creto", "keys")
	}
	return agents.NewStore(root, tenant), nil
}

// OwnerKeyFile returns the key file of the human who delegates to new agents, or "".
func (s *Settings) OwnerKeyFile() string {
	return cmp.Or(s.As, s.KeyFile(s.owner))
}

// KeyFile returns the stored key of that name, unless text is the path of a file.
func (s *Settings) KeyFile(text string) string {
	if info, err := os.Stat(text); err == nil && !info.IsDir() || agents.CheckName(text) != nil {
		return text
	}
	if store, err := s.KeyStore(); err == nil {
		if _, err := os.Stat(store.KeyFile(text)); err == nil {
			return store.KeyFile(text)
		}
	}
	return text
}

// loadAgent reads an agent's profile, and connects with its token if no other credential is set.
func (s *Settings) loadAgent(name string) (agents.Store, error) {
	store, err := s.KeyStore()
	if err != nil {
		return store, err
	}
	if s.Agent, err = store.Load(name); err != nil {
		return store, err
	}
	if s.token == "" && s.tokenFile == "" && s.Cert == "" {
		s.tokenFile = store.TokenFile(s.Agent.Name)
	}
	return store, nil
}

// AgentTokenHint explains an access error on a connection that uses an agent's stored token. The
// server does not say why it rejects a token.
func (env *Env) AgentTokenHint(err error) string {
	usesStoredToken := env.Settings.Agent != nil && env.Settings.tokenFile != "" && env.Settings.From["token_file"] == ""
	if c := status.Code(err); !usesStoredToken || c != codes.NotFound && c != codes.Unauthenticated && c != codes.PermissionDenied {
		return ""
	}
	if status.Code(err) == codes.PermissionDenied { // the server accepted the token
		return fmt.Sprintf("connected with the token of agent %q, which reads only its own data; for more, use a credential with another role", env.Settings.Agent.Name)
	}
	return fmt.Sprintf("connected with the token of agent %q, which reads only its own data and needs a valid delegation; "+
		"if it has expired or was replaced, copy the files that `creto agent renew` writes", env.Settings.Agent.Name)
}

// useAgent applies --agent. It overrides the environment, but not --link or --account.
func (s *Settings) useAgent(name string) error {
	if s.From["as"] == "--as" {
		return exit.UsageError(errors.New("--agent and --as both select the signer; use one of them"))
	}
	store, err := s.loadAgent(name)
	if err != nil {
		return err
	}
	p := s.Agent
	values := map[string]string{"as": store.KeyFile(p.Name), "link": p.Link.String(), "account": p.Account.String()}
	for _, t := range SettingTable {
		if value, ok := values[t.Name]; ok && s.From[t.Name] != "--"+t.flag() {
			if err := t.set(s, value); err != nil {
				return err
			}
			s.From[t.Name], s.Values[t.Name] = "--agent", value
		}
	}
	return nil
}
