package identity

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/access/tenants"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/ledger"
	creto "github.com/creto-systems/creto/sdk/go"
)

func newTenantSetCmd(env *cmdenv.Env) *cobra.Command {
	var delegate ledger.TenantDelegateBody
	var strict, requests bool
	c := &cobra.Command{
		Use: "set", Short: "Change a tenant's access settings",
		Long: `--strict gives a tenant from an earlier release the default roles of a new one, permanently. People
whose roles were never set get member, and agents and services get agent. They then read only their
own data, and a key alone cannot publish a policy. Grant other roles first: granted roles and read
tokens do not change. Sign as the tenant's authority or a tenant-admin (--as).

--delegated-admin lets tenant admins sign in place of the authority. They can then do what a
registrar can, confirm and invite people, set groups, accounts and budgets, and run "creto apply".
It is on in a new tenant. Sign as the authority.

--change-requests lets an admin's login send changes, which their passkey confirms. It needs
--delegated-admin. "creto setup" turns both on. Sign as the authority.`,
		Example: "  creto tenant set --strict --as acme/authority.key\n  creto tenant set --change-requests",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			switch {
			case c.Flags().Changed("change-requests"):
				return allowRequests(c.Context(), env, requests)
			case c.Flags().Changed("delegated-admin"):
				body, err := delegate.Encode()
				if err != nil {
					return err
				}
				return signing.Do(c.Context(), env, signing.ByAuthority, ledger.KindTenantDelegate, body)
			case strict:
				return makeStrict(c.Context(), env)
			case c.Flags().Changed("strict"):
				return exit.UsageError(errors.New("--strict cannot be turned off"), "give an identity more access with `creto role set`")
			}
			return exit.UsageError(errors.New("no setting given"), "use --strict, --delegated-admin or --change-requests")
		},
	}
	c.Flags().BoolVar(&strict, "strict", false, "use least-privilege defaults")
	c.Flags().BoolVar(&delegate.Delegated, "delegated-admin", false, "let tenant admins sign in place of the authority")
	c.Flags().BoolVar(&requests, "change-requests", false, "let logins and proposers send changes that an admin confirms")
	c.MarkFlagsMutuallyExclusive("strict", "delegated-admin", "change-requests")
	return c
}

func makeStrict(ctx context.Context, env *cmdenv.Env) error {
	return signing.Act(ctx, env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) (err error) {
		var r *creto.Result
		for _, e := range tenants.StrictEvents() {
			if r, err = w.Do(ctx, e.Kind, e.Body); err != nil {
				return err
			}
		}
		return env.PrintObject(signing.SubmittedOf(r))
	})
}

// allowRequests turns change requests on or off, and keeps the proposers.
func allowRequests(ctx context.Context, env *cmdenv.Env, enabled bool) error {
	return signing.DoBody(ctx, env, signing.ByAuthority, request.KindSettings, func(w *signing.Actor) (interface{ Encode() ([]byte, error) }, error) {
		settings, err := request.FetchSettings(ctx, w.Client, w.Tenant())
		settings.Enabled = enabled
		return settings, err
	})
}
