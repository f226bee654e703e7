package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
)

type bindOptions struct {
	selector      workload.Selector
	name          string
	claims, kinds []string
	revokeTokens  bool
}

func newBindCmd(env *cmdenv.Env) *cobra.Command {
	var o bindOptions
	c := &cobra.Command{
		Use: "bind AGENT", Short: "Let a workload obtain an agent's tokens",
		Long: `Let JWTs with an exact issuer, audience, and subject or claims be exchanged for tokens of an agent.
The nodes must trust the issuer (workload_issuers in node.yaml). The tokens have the account and
kinds of the agent's newest token. The binding follows "creto agent renew", but stops working when
the agent gets a new owner.

The agent is left without a static token: the command revokes its tokens, deletes the stored one, and
keeps "creto agent renew" from storing another. Pass --revoke-tokens=false while programs still use one.

The subject and claims stay in the permanent log. Signed by the tenant's authority or a registrar.`,
		Example: "  creto workload bind reports --issuer https://kubernetes.default.svc.cluster.local \\\n" +
			"    --audience creto --subject system:serviceaccount:prod:reports\n" +
			"  creto workload bind reviewer --issuer https://token.actions.githubusercontent.com \\\n" +
			"    --audience creto --claim repository_id=456789 --claim ref=refs/heads/main --claim event_name=push",
		Args: cmdenv.ExactArgs("AGENT"),
		RunE: func(c *cobra.Command, args []string) error {
			b, err := o.parse(args[0])
			if err != nil {
				return exit.UsageError(err)
			}
			if b.Agent, err = env.ResolveIdentity(c.Context(), args[0]); err != nil {
				return err
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				return bind(ctx, env, w, b, o.revokeTokens)
			})
		},
	}
	f := c.Flags()
	f.StringVar(&o.name, "name", "", "name of the binding (default: AGENT)")
	f.StringVar(&o.selector.Issuer, "issuer", "", "the JWT's iss claim (required)")
	f.StringVar(&o.selector.Audience, "audience", "", "a value of the JWT's aud claim (required)")
	f.StringVar(&o.selector.Subject, "subject", "", "the JWT's sub claim")
	f.StringArrayVar(&o.claims, "claim", nil, "required claim as `NAME=VALUE`; /a/b names a nested claim; repeatable")
	f.StringSliceVar(&o.kinds, "kind", nil, "allowed event kind; repeatable (default: those of the agent's newest token)")
	f.BoolVar(&o.revokeTokens, "revoke-tokens", true, "revoke the agent's static tokens and delete the stored one")
	return c
}

func (o *bindOptions) parse(agent string) (*workload.BindBody, error) {
	b := &workload.BindBody{Name: cmp.Or(o.name, agent), Selector: o.selector, Actions: slices.Compact(slices.Sorted(slices.Values(o.kinds)))}
	if o.selector.Issuer == "" || o.selector.Audience == "" {
		return nil, errors.New("--issuer and --audience are required")
	}
	for _, text := range o.claims {
		name, value, ok := strings.Cut(text, "=")
		if !ok {
			return nil, fmt.Errorf("--claim %q is not of the form NAME=VALUE", text)
		}
		b.Selector.Claims = append(b.Selector.Claims, workload.Claim{Name: name, Value: value})
	}
	slices.SortFunc(b.Selector.Claims, func(a, b workload.Claim) int { return strings.Compare(a.Name, b.Name) })
	return b, cmp.Or(b.Selector.CheckNoList(), b.Selector.Review())
}

func bind(ctx context.Context, env *cmdenv.Env, w *signing.Actor, b *workload.BindBody, revokeTokens bool) error {
	tenant := w.Tenant()
	m := &agents.Manager{Client: w.Client, Tenant: tenant}
	token, err := m.NewestToken(ctx, b.Agent)
	if err != nil {
		return err
	}
	b.Link, b.Account = token.Link, token.Account
	if len(b.Actions) == 0 {
		b.Actions = token.Actions
	}
	body, err := b.Encode()
	if err != nil {
		return exit.UsageError(err)
	}
	if revokeTokens {
		if m.Store, err = env.Settings.KeyStore(); err != nil {
			return err
		}
	}
	w.BeforeSecondAdmin(signing.Note("The binding works only after the second admin has confirmed. If this command ends before that, repeat it afterward."))
	if err := w.Together(func() error {
		if _, err := w.Do(ctx, workload.KindBind, body); err != nil || !revokeTokens {
			return err
		}
		if err := m.RevokeTokens(ctx, w.Agent, b.Agent); err != nil {
			return fmt.Errorf("static tokens may remain; repeat the command: %w", err)
		}
		return nil
	}); err != nil {
		return err
	}
	if revokeTokens {
		if err := m.DropToken(ctx, b.Agent); err != nil {
			return fmt.Errorf("the workload is bound, but its revoked token is still stored; repeat the command: %w", err)
		}
	}
	page, _, err := fetchPage(ctx, w.Client, tenant[:], 1, b.Name)
	if err != nil {
		return fmt.Errorf("the workload is bound, but reading the binding failed: %w", err)
	}
	if len(page) == 0 || page[0].Name != b.Name {
		return fmt.Errorf("binding %q was deleted right after it was created", b.Name)
	}
	if page[0].Problem != "" {
		env.Infof("warning: %s", page[0].Problem)
	}
	return env.PrintObject(page[0])
}
