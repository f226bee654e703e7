package agent

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/internal/agents"
	"github.com/creto-systems/creto/meter/kind"
)

type createOptions struct {
	delegationOptions
	parent, account string
	quotas          []string
}

func newCreateCmd(env *cmdenv.Env) *cobra.Command {
	var o createOptions
	c := &cobra.Command{
		Use: "create NAME", Short: "Create an agent with its key, account, delegation and token",
		Long: `Create an agent: an identity, a signing key, an account with the same name, a delegation and an
API token. Key and token are stored unencrypted in the key directory (CRETO_KEY_DIR).
With -o json, the output includes the token.

The agent acts for the human given by --as or CRETO_OWNER, or for the agent given by --parent.
The tenant's authority signs too. "creto dev" provides both keys.

By default the agent can record usage, reserve quota, request approvals and run sandboxes on its
own account. It cannot change quotas. --scope replaces this default.

The command is safe to repeat. It finishes an interrupted run, applies changed quotas and returns
the same token.`,
		Example: `  creto agent create bot --quota tokens=1000/day
  creto agent create reviewer --parent bot --quota tokens=200/day
  creto agent create payer --account finance --scope 'usage,approval.*,pay' --as owner.key`,
		Args: cmdenv.ExactArgs("NAME"),
		RunE: func(c *cobra.Command, args []string) error { return runCreate(c.Context(), env, args[0], &o) },
	}
	f := c.Flags()
	f.StringVar(&o.parent, "parent", "", "agent that delegates to this one and shares its quotas with it")
	f.StringVar(&o.account, "account", "", "parent of the agent's account (default: the parent agent's account, or the root)")
	f.StringArrayVar(&o.quotas, "quota", nil, "hard limit as `METER=N/PERIOD`, such as tokens=1000/day; repeatable")
	o.addFlags(c)
	return c
}

func runCreate(ctx context.Context, env *cmdenv.Env, name string, o *createOptions) (err error) {
	if err := agents.CheckName(name); err != nil {
		return cmdenv.UsageError(err)
	}
	spec := agents.Spec{Name: name, Parent: o.parent}
	if spec.Quotas, err = parseQuotas(o.quotas); err != nil {
		return err
	}
	if o.account != "" {
		if spec.ParentAccount, err = env.ResolveAccount(ctx, o.account); err != nil {
			return err
		}
	}
	return o.issue(ctx, env, o.parent != "", func(ctx context.Context, m *agents.Manager, d agents.Delegation) (*agents.Profile, error) {
		spec.Delegation = d
		return m.Create(ctx, spec)
	})
}

// parseQuotas parses METER=N/PERIOD flags.
func parseQuotas(texts []string) ([]kind.QuotaBody, error) {
	var quotas []kind.QuotaBody
	for _, text := range texts {
		amount, span, _ := strings.Cut(text, "/")
		period, last, ok := kind.ParseSpan(span)
		if !ok {
			return nil, cmdenv.UsageError(fmt.Errorf("--quota %q is not METER=N/PERIOD", text),
				"PERIOD is hour, day, week, month, total, or a rolling window such as 24h or 7d")
		}
		parsed, err := cmdenv.ParseQuantities([]string{amount})
		if err != nil {
			return nil, fmt.Errorf("--quota: %w", err)
		}
		q := kind.QuotaBody{Meter: parsed[0].Meter, Limit: parsed[0].N, Period: period, Last: last, Mode: kind.Block}
		if slices.ContainsFunc(quotas, func(p kind.QuotaBody) bool { return p.Meter == q.Meter && p.Period == q.Period }) {
			return nil, cmdenv.UsageError(fmt.Errorf("--quota %q repeats a meter and period", text))
		}
		quotas = append(quotas, q)
	}
	return quotas, nil
}

func newRenewCmd(env *cmdenv.Env) *cobra.Command {
	var o delegationOptions
	var revokeOld bool
	c := &cobra.Command{
		Use: "renew NAME", Short: "Issue a new delegation and token to an agent",
		Long: `Issue a new delegation and a new token. The agent keeps its identity, key, account and quotas.
With -o json, the output includes the new token.

The old delegation and token work until they expire, so you can roll out the new token first.
Use --revoke-old after a token has leaked, or when you narrow the scope or change the owner (--as).
Sub-agents depend on the old delegation: renew them after their parent.`,
		Example: "  creto agent renew bot\n  creto agent renew bot --scope usage --revoke-old",
		Args:    cmdenv.ExactArgs("NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			store, err := env.KeyStore()
			if err != nil {
				return err
			}
			p, err := store.Load(args[0])
			if err != nil {
				return err
			}
			return o.issue(c.Context(), env, p.Parent != "", func(ctx context.Context, m *agents.Manager, d agents.Delegation) (*agents.Profile, error) {
				return m.Renew(ctx, p.Name, agents.Renewal{Delegation: d, RevokeOld: revokeOld, ChangeOwner: c.Flag("as").Changed})
			})
		},
	}
	c.Flags().BoolVar(&revokeOld, "revoke-old", false, "revoke earlier delegations and tokens now")
	o.addFlags(c)
	return c
}
