// Package agent implements the commands that create and manage agents by name.
package agent

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	creto "github.com/creto-systems/creto/sdk/go"
)

// NewAgentCmd returns the "agent" command.
func NewAgentCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("agent", "Create and manage agents",
		`An agent is an identity with a key, an account, a delegation and an API token.
Pass --agent NAME to other commands to act as the agent.`,
		newCreateCmd(env), newListCmd(env), newShowCmd(env), newEnvCmd(env), newRenewCmd(env), newRevokeCmd(env), newTimelineCmd(env))
}

func newListCmd(env *cmdenv.Env) *cobra.Command {
	var search string
	var limit uint
	c := &cobra.Command{
		Use: "list", Short: "List agents",
		Example: "  creto agent list",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return withManager(c.Context(), env, func(ctx context.Context, m *agents.Manager) error {
				list, err := m.List(ctx, search, limit)
				if status.Code(err) == codes.NotFound {
					return &exit.Failure{
						Code: exit.NotFound, Err: fmt.Errorf("list agents: %w: these credentials may not list the tenant's agents, the token has expired, or the tenant does not exist", err),
						Hints: []string{"use the operator's credentials and check --tenant; to write to another agent, ask it or the operator for its id"},
					}
				}
				if err == nil {
					err = markStopped(ctx, env, m, list)
				}
				if err != nil {
					return err
				}
				return cmdenv.PrintList(env, cmdenv.Map(list, rowOf))
			})
		},
	}
	c.Flags().StringVar(&search, "search", "", "list only agents whose name contains this `text`, in any case")
	c.Flags().UintVar(&limit, "limit", 0, "list at most this many agents, in order of name (default all)")
	return c
}

func newShowCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "show NAME", Short: "Show an agent's delegation, quotas and credential files",
		Example: "  creto agent show bot",
		Args:    cmdenv.ExactArgs("NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := resolve(c.Context(), env, args[0])
			if err != nil {
				return err
			}
			return withManager(c.Context(), env, func(ctx context.Context, m *agents.Manager) error {
				view, err := describe(ctx, env, m, id)
				if err != nil {
					return err
				}
				return env.PrintObject(view)
			})
		},
	}
}

func newRevokeCmd(env *cmdenv.Env) *cobra.Command {
	var reason string
	c := &cobra.Command{
		Use: "revoke NAME", Short: "Revoke an agent permanently",
		Long: `Revoke an agent's identity and delete its local credentials and mailbox store. Its tokens and
sub-agents stop working at once, and its queued messages are withheld. Its account, quotas and
history remain. To pause an agent instead, use "creto identity suspend NAME".

Signed by the tenant's authority, a tenant admin or a registrar.`,
		Example: "  creto agent revoke bot --reason retired",
		Args:    cmdenv.ExactArgs("NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := resolve(c.Context(), env, args[0])
			if err != nil {
				return err
			}
			if _, err := (&registry.StatusBody{ID: id, Reason: reason}).Encode(); err != nil {
				return exit.UsageError(err, "--reason takes up to 32 ASCII characters")
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				info, err := (&agents.Manager{Client: w.Client, Tenant: w.Tenant()}).Get(ctx, id)
				if err != nil {
					return err
				}
				if err := agents.Revoke(ctx, change.SignedBy(w.Agent), info, reason); err != nil {
					return err
				}
				if store, err := env.Settings.KeyStore(); err == nil {
					if err := store.Remove(id, info.Name); err != nil {
						env.Infof("warning: the agent is revoked, but its files remain: %v", err)
					}
				}
				if files, err := signing.MailboxFiles(&env.Settings, env.Getenv, w, id); err == nil {
					if err := os.RemoveAll(files.Dir); err != nil {
						env.Infof("warning: the agent is revoked, but its mailbox store remains: %v", err)
					}
				}
				info.Status = registry.Revoked.String()
				return env.PrintObject(rowOf(info))
			})
		},
	}
	c.Flags().StringVar(&reason, "reason", "unspecified", "reason for the permanent log, up to 32 characters; no personal data")
	return c
}

// resolve returns the ID of a named agent. The ledger decides, because a local profile can belong
// to an agent that was replaced from another machine. The profile covers an erased name.
func resolve(ctx context.Context, env *cmdenv.Env, name string) (nhi.ID, error) {
	id, err := env.ResolveIdentity(ctx, name)
	if _, unknown := errors.AsType[*names.NotFoundError](err); unknown {
		if store, err := env.Settings.KeyStore(); err == nil {
			if p, err := store.Load(name); err == nil {
				return p.ID, nil
			}
		}
	}
	return id, err
}

func withManager(ctx context.Context, env *cmdenv.Env, fn func(context.Context, *agents.Manager) error) error {
	return env.TenantCall(ctx, func(ctx context.Context, client *creto.Client, tenant []byte) error {
		return fn(ctx, &agents.Manager{Client: client, Tenant: nhi.ID(tenant)})
	})
}
