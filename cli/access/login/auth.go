package login

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/session"
)

// statusView describes a login or a workload's identity. It has no secret.
type statusView struct {
	URL             string         `json:"url"`
	Tenant          string         `json:"tenant"`
	Person          string         `json:"person,omitempty"`
	PersonName      string         `json:"person_name,omitempty"`
	Agent           string         `json:"agent"`
	AgentName       string         `json:"agent_name"`
	Account         string         `json:"account"`
	Roles           []string       `json:"roles,omitempty"`
	InferenceURL    string         `json:"inference_url"`
	TokenExpires    cmdenv.Instant `json:"token_expires"`
	CredentialStore string         `json:"credential_store,omitempty"`
}

func (v statusView) QuietID() string { return cmp.Or(v.Agent, v.Person) }

func viewGrant(url string, g *session.Grant) statusView {
	d := g.Details
	return statusView{
		URL: url, Tenant: d.Tenant, Person: d.Person, PersonName: d.PersonName, Agent: d.Agent, AgentName: d.AgentName,
		Account: d.Account, Roles: g.Roles, InferenceURL: d.InferenceURL, TokenExpires: cmdenv.Instant(g.Expires.Truncate(time.Second)),
	}
}

func viewLogin(r *session.Record) statusView {
	v := viewGrant(r.Server.URL, &r.Grant)
	if v.CredentialStore = "file"; r.Key != "" {
		v.CredentialStore = "keyring"
	}
	return v
}

// current returns a valid grant of the workload or else of the login. The record is nil for a workload.
// withRole prefers the login of `creto login --role`.
func current(ctx context.Context, env *cmdenv.Env, withRole bool) (*session.Grant, *session.Record, error) {
	if env.Settings.IsWorkload() {
		source, err := env.Settings.WorkloadSource(env.Getenv)
		if err != nil {
			return nil, nil, err
		}
		g, err := source.Grant(ctx)
		return g, nil, cmdenv.SessionError(err)
	}
	store, err := env.Settings.LoginStore(env.Getenv)
	if err != nil {
		return nil, nil, err
	}
	if withRole {
		store = store.Active()
	}
	r, err := store.Load()
	if err != nil {
		return nil, nil, cmdenv.SessionError(err)
	}
	g, err := store.Source(r).Grant(ctx)
	if err != nil {
		return nil, nil, cmdenv.SessionError(err)
	}
	r.Grant = *g
	return g, r, nil
}

// NewAuthCmd returns the auth command.
func NewAuthCmd(env *cmdenv.Env) *cobra.Command {
	token := &cobra.Command{
		Use: "token", Short: "Print a valid short-lived token",
		Long: `Print the token of your login, or of the workload identity if one is configured. The command
refreshes a token that is in the last quarter of its lifetime. It prints only the token, so it
can be Claude Code's apiKeyHelper or Codex's auth.command. "creto run" needs neither. It never
prints the token of "creto login --role".`,
		Example: `  curl -H "Authorization: Bearer $(creto auth token)" https://llm.example.com/v1/models`,
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			g, _, err := current(c.Context(), env, false)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintln(env.Out, g.Token)
			return err
		},
	}
	status := &cobra.Command{
		Use: "status", Short: "Show who is signed in",
		Long: `Show your login, or the workload identity if one is configured. The command refreshes a token that
is due, and fails if it has no valid one.`,
		Example: "  creto auth status\n  creto auth status -o json",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			g, r, err := current(c.Context(), env, true)
			if err != nil {
				return err
			}
			if r == nil {
				return env.PrintObject(viewGrant(env.Settings.Values["api_url"], g))
			}
			warnIfUnused(env, r)
			return env.PrintObject(viewLogin(r))
		},
	}
	return cmdenv.Group("auth", "Show your login and print its token", "", cmdenv.NoDiscovery(status), cmdenv.NoDiscovery(token))
}
