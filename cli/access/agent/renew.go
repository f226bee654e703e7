package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/internal/shellword"
	creto "github.com/creto-systems/creto/sdk/go"
)

type renewOptions struct {
	delegationOptions
	revokeOld, all, dryRun, includeRemote bool
	expiringWithin, owner                 string
}

func newRenewCmd(env *cmdenv.Env) *cobra.Command {
	var o renewOptions
	c := &cobra.Command{
		Use: "renew [NAME...]", Short: "Issue new delegations and tokens to agents",
		Long: `Issue a new delegation and a new token. The agent keeps its identity, account, budgets and
quotas, and by default its scope and data class. For one NAME, the output includes the new token.
A supervised agent stays supervised, also with --scope, unless you pass --supervised=false.

The old delegation and token work until they expire, so you can roll out the new token first.
They are revoked at once if the renewal narrows the agent: a smaller scope, --supervised, or a more
sensitive data class. Use --revoke-old after a token has leaked.
Sub-agents depend on the old delegation: renew them after their parent.
Messages that were sent under a revoked delegation and are still pending are not delivered.

With several names, --all, a filter or --dry-run, the command also renews sub-agents, finds each
owner's key in the key directory, and prints one row per agent. It continues after a failure and
then exits with code 1. The new tokens are in the key directory.

The owner signs each delegation, and a registrar, a tenant admin or the authority approves it.
With --without-owner, that administrator alone extends a person's delegation on the same terms, and
evidence shows the origin "assigned".

The agent's own key is not needed. If it is on another machine, name the agent or pass
--include-remote; the command stores NAME.token and NAME.json for you to copy there.
A workload from "creto setup" has no key or token to copy, so the filters always include it.

--as with a NAME or with --owner hands agents to a new owner. That rotates each agent's key and
revokes all its earlier delegations and tokens, and those of its sub-agents.`,
		Example: `  creto agent renew bot
  creto agent renew bot --scope usage
  creto agent renew --expiring-within 30d --dry-run
  creto agent renew --expiring-within 30d --without-owner --include-remote
  creto agent renew --owner carol --as bob`,
		Args: cobra.ArbitraryArgs,
		RunE: func(c *cobra.Command, args []string) error {
			filtered := c.Flag("expiring-within").Changed || c.Flag("owner").Changed
			changeOwner := c.Flag("as").Changed && (len(args) > 0 || c.Flag("owner").Changed)
			o.authorityHint = "an owner cannot renew alone; ask a registrar or tenant admin to run `creto agent renew " +
				cmp.Or(strings.Join(cmdenv.Map(args, shellword.Quote), " "), "--owner OWNER --include-remote") + " --without-owner`"
			switch {
			case len(args) > 0 && (o.all || filtered):
				return exit.UsageError(errors.New("names cannot be combined with --all, --expiring-within or --owner"))
			case len(args) == 0 && !o.all && !filtered:
				return exit.UsageError(errors.New("missing NAME"), "name the agents, or pass --all, --expiring-within or --owner")
			case o.withoutOwner && (c.Flag("as").Changed || len(o.scopes) > 0):
				return exit.UsageError(errors.New("--without-owner keeps the owner and scope, so it cannot be combined with --as or --scope"))
			case o.supervised.Changed && (o.withoutOwner || len(args) != 1 || o.dryRun):
				return exit.UsageError(errors.New("--supervised changes the scope, so it needs one NAME and cannot be combined with --without-owner or --dry-run"))
			case len(args) == 1 && !o.dryRun:
				return o.renewOne(c.Context(), env, args[0], changeOwner)
			case len(o.scopes) > 0 || o.dataClass != "":
				return exit.UsageError(errors.New("--scope and --data-class need exactly one NAME and no --dry-run"))
			}
			b := agents.Bulk{Names: args, IncludeRemote: o.includeRemote, Renewal: agents.Renewal{ChangeOwner: changeOwner, WithoutOwner: o.withoutOwner}}
			var err error
			if c.Flag("expiring-within").Changed {
				if b.ExpiringWithin, err = cmdenv.ParseDuration(o.expiringWithin); err != nil || b.ExpiringWithin <= 0 {
					return exit.UsageError(fmt.Errorf("--expiring-within %q is not a positive duration", o.expiringWithin), "write it as 30d or 12h")
				}
			}
			if c.Flag("owner").Changed {
				if b.OwnedBy, err = env.ResolveIdentity(c.Context(), o.owner); err != nil {
					return err
				}
				if b.OwnedBy.IsZero() {
					return exit.UsageError(fmt.Errorf("--owner %q is not an identity", o.owner))
				}
			}
			return o.renewMany(c.Context(), env, b)
		},
	}
	f := c.Flags()
	f.BoolVar(&o.revokeOld, "revoke-old", false, "revoke earlier delegations now")
	f.BoolVar(&o.withoutOwner, "without-owner", false, "extend delegations on the same terms without their owners' signatures")
	f.BoolVar(&o.includeRemote, "include-remote", false, "also renew agents whose files are not in the key directory")
	f.BoolVar(&o.all, "all", false, "renew all agents")
	f.StringVar(&o.expiringWithin, "expiring-within", "", "renew the agents that have expired or expire within `DURATION`, such as 30d")
	f.StringVar(&o.owner, "owner", "", "renew the agents of this owner")
	f.BoolVar(&o.dryRun, "dry-run", false, "list what would be renewed, and change nothing")
	o.addFlags(c)
	return c
}

func (o *renewOptions) renewOne(ctx context.Context, env *cmdenv.Env, name string, changeOwner bool) error {
	store, err := env.Settings.KeyStore()
	if err != nil {
		return err
	}
	p, err := store.Load(name)
	remote := errors.Is(err, agents.ErrNoProfile) || err == nil && !store.HasKey(p.Name)
	if remote {
		p = new(agents.Profile)
		p.ID, err = env.ResolveIdentity(ctx, name)
	}
	if err != nil {
		return err
	}
	return o.issue(ctx, env, p.Parent != "", func(ctx context.Context, m *agents.Manager, d agents.Delegation) (_ *agents.Profile, err error) {
		r := agents.Renewal{Delegation: d, RevokeOld: o.revokeOld, ChangeOwner: changeOwner, WithoutOwner: o.withoutOwner}
		var renewed *agents.Renewed
		if remote {
			renewed, err = m.RenewRemote(ctx, p.ID, r)
		} else {
			renewed, err = m.Renew(ctx, p.Name, r)
		}
		if err != nil {
			return nil, withRenewalHint(err)
		}
		if renewed.Installed {
			env.Infof("two admins have confirmed the earlier renewal of %s, so this command has installed its API key", renewed.Name)
		}
		if remote && !renewed.NoToken {
			env.Infof("the key of %[1]s is on another machine; copy %[1]s.token and %[1]s.json there from %[2]s", renewed.Name, store.Dir)
		}
		if renewed.Narrowed {
			env.Infof("the earlier tokens of %s allowed more, so they no longer work; hand out the new one, and renew its sub-agents", renewed.Name)
		}
		if renewed.HandedOver {
			env.Infof("%s has a new owner and a new key; its earlier tokens and delegations and those of its sub-agents are revoked", p.Name)
			env.Infof("  hint: give the new owner the agent's files, and renew its sub-agents")
		}
		return renewed.Profile, nil
	})
}

func withRenewalHint(err error) error {
	if e, ok := errors.AsType[*agents.KeyReplacedError](err); ok {
		return exit.LocalError(err,
			"run `creto agent revoke "+e.Agent+"` and create the agent again; it keeps its account and budgets",
			"or, as the tenant's authority, run `creto identity rotate "+e.Agent+" --plain --out FILE`, move FILE over the key, and repeat this command")
	}
	switch {
	case errors.Is(err, agents.ErrNoOwner), errors.Is(err, agents.ErrNoOwnerKey), errors.Is(err, agents.ErrOtherOwner):
		return exit.LocalError(err, "pass the owner's name or key file with --as, or extend the delegation on the same terms with --without-owner")
	case errors.Is(err, agents.ErrRemote):
		return exit.LocalError(err, "renew it on the machine that has its files, or pass --include-remote")
	case errors.Is(err, agents.ErrRemoteHandover):
		return exit.LocalError(err, "run the command on the machine that has the agent's files",
			"or run `creto agent revoke NAME` and create the agent again for the new owner; it keeps its account and budgets")
	}
	return err
}

type renewalRow struct {
	Name    string         `json:"name"`
	ID      string         `json:"id,omitempty"`
	Result  string         `json:"result"`
	Expires cmdenv.Instant `json:"expires,omitzero"`
	Reason  string         `json:"reason,omitempty" table:"-"`
}

func (r renewalRow) QuietID() string { return r.ID }

func (o *renewOptions) renewMany(ctx context.Context, env *cmdenv.Env, b agents.Bulk) (err error) {
	m := new(agents.Manager)
	if m.Store, err = env.Settings.KeyStore(); err != nil {
		return err
	}
	if b.Delegation, err = o.delegation(ctx, env, false); err != nil {
		return err
	}
	if !o.dryRun && !o.byLogin(env) {
		if m.Authority, err = o.readAuthority(ctx, env); err != nil {
			return err
		}
	}
	b.RevokeOld, b.DryRun, b.Timeout = o.revokeOld, o.dryRun, env.Settings.Timeout
	b.OpenKey = func(path string) (agents.Signer, error) { return readSigner(ctx, env, path, "human", "service") }
	return env.CallUnbounded(ctx, func(ctx context.Context, client *creto.Client) error {
		m.Client, m.Tenant = client, env.Settings.Tenant
		w := new(signing.Actor)
		if o.byLogin(env) {
			if w, err = (signing.Requests{Env: env}).Actor(ctx, client); err != nil {
				return err
			}
			m.Authority, b.Timeout = requestSigner(w), time.Hour // each agent's renewal waits for the passkey
		}
		var outcomes []agents.Outcome
		err := w.Together(func() (err error) {
			outcomes, err = m.RenewMany(ctx, b)
			return err
		})
		if err != nil {
			return err
		}
		return printOutcomes(env, outcomes)
	})
}

// printOutcomes prints a row for each agent, and the reasons on stderr. With --quiet, it prints only
// the IDs of the agents that were or would be renewed.
func printOutcomes(env *cmdenv.Env, outcomes []agents.Outcome) error {
	var rows []renewalRow
	var reasons []string
	failed := 0
	for _, o := range outcomes {
		row := renewalRow{Name: o.Name, ID: cmdenv.IDOf(o.ID[:]), Result: string(o.Result), Expires: cmdenv.InstantNs(o.Expires * 1e6)}
		if o.Result == agents.ResultFailed {
			failed++
		}
		if o.Err != nil {
			f := cmdenv.Explain(withHint(withRenewalHint(o.Err)))
			row.Reason = strings.Join(append([]string{f.Text()}, f.Hints...), "; ")
			reasons = append(reasons, fmt.Sprintf("%s %s: %s", o.Result, cmp.Or(row.Name, row.ID), row.Reason))
		}
		if o.Err == nil || !env.Settings.Quiet {
			rows = append(rows, row)
		}
	}
	if err := cmdenv.PrintList(env, rows); err != nil {
		return err
	}
	for _, reason := range reasons {
		env.Infof("%s", reason)
	}
	if failed > 0 {
		return exit.LocalError(fmt.Errorf("%d of %d agents could not be renewed", failed, len(outcomes)))
	}
	return nil
}

// readAuthority reads the key of the tenant's authority or of a deputy.
func (o *delegationOptions) readAuthority(ctx context.Context, env *cmdenv.Env) (agents.Signer, error) {
	path := cmp.Or(env.Settings.KeyFile(o.authority), env.Settings.Authority)
	if path == "" {
		hints := []string{"pass --authority KEYFILE or set CRETO_AUTHORITY", "the key of a registrar or tenant admin also works"}
		if o.authorityHint != "" {
			hints = append(hints, o.authorityHint)
		}
		hints = append(hints, signing.KeyHints(&env.Settings, signing.ByAuthority)...)
		return agents.Signer{}, exit.UsageError(errors.New("the tenant's authority key is required"), hints...)
	}
	return readSigner(ctx, env, path, "authority", "human", "service")
}
