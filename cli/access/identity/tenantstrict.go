package identity

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/change/request"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/ledger"
	creto "github.com/creto-systems/creto/sdk/go"
)

func newTenantSetCmd(env *cmdenv.Env) *cobra.Command {
	var b ledger.TenantStrictBody
	var delegate ledger.TenantDelegateBody
	var member ledger.TenantMemberDefaultBody
	var requests bool
	c := &cobra.Command{
		Use: "set", Short: "Change a tenant's access settings",
		Long: `--strict turns a tenant's least-privilege defaults on or off. Sign as the tenant's authority or a
tenant-admin (--as).

In a strict tenant, identities default to the agent role instead of developer. Agents and services
then read only their own data, with an SVID or an agent token. New read tokens need --role.
Explicitly granted roles, existing read tokens and the --strict-time setting do not change.

--member-default gives only the member role to people whose roles were never set, including existing
ones. They can then no longer charge other people's accounts or read their requests. Sign as the
authority or a tenant-admin.

--delegated-admin lets tenant admins sign in place of the authority. They can then do what a
registrar can, confirm and invite people, set groups, accounts and budgets, and run "creto apply".
Check who has the tenant-admin role first. Sign as the authority.

--change-requests lets an admin's login send changes, which their passkey confirms. It needs
--delegated-admin. "creto setup" turns both on. Sign as the authority.`,
		Example: "  creto tenant set --strict\n  creto tenant set --strict=false --as acme/authority.key\n  creto tenant set --delegated-admin",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			kind, encode := ledger.KindTenantStrict, b.Encode
			switch {
			case c.Flags().Changed("change-requests"):
				return allowRequests(c.Context(), env, requests)
			case c.Flags().Changed("delegated-admin"):
				kind, encode = ledger.KindTenantDelegate, delegate.Encode
			case c.Flags().Changed("member-default"):
				kind, encode = ledger.KindTenantMemberDefault, member.Encode
			case !c.Flags().Changed("strict"):
				return exit.UsageError(errors.New("no setting given"), "use --strict or --strict=false, --member-default, --delegated-admin or --change-requests")
			}
			body, err := encode()
			if err != nil {
				return err
			}
			return signing.Do(c.Context(), env, signing.ByAuthority, kind, body)
		},
	}
	c.Flags().BoolVar(&b.Strict, "strict", false, "use least-privilege defaults")
	c.Flags().BoolVar(&delegate.Delegated, "delegated-admin", false, "let tenant admins sign in place of the authority")
	c.Flags().BoolVar(&member.Enabled, "member-default", false, "make member the default role of people")
	c.Flags().BoolVar(&requests, "change-requests", false, "let logins and proposers send changes that an admin confirms")
	c.MarkFlagsMutuallyExclusive("strict", "member-default", "delegated-admin", "change-requests")
	return c
}

// allowRequests turns change requests on or off, and keeps the proposers.
func allowRequests(ctx context.Context, env *cmdenv.Env, enabled bool) error {
	return signing.DoBody(ctx, env, signing.ByAuthority, request.KindSettings, func(w *signing.Actor) (interface{ Encode() ([]byte, error) }, error) {
		settings, err := request.FetchSettings(ctx, w.Client, w.Tenant())
		settings.Enabled = enabled
		return settings, err
	})
}

// delegateAdmin lets the admins of a new tenant sign in place of its authority.
func delegateAdmin(ctx context.Context, authority *creto.Agent) error {
	body, err := (&ledger.TenantDelegateBody{Delegated: true}).Encode()
	if err == nil {
		_, err = authority.Do(ctx, ledger.KindTenantDelegate, body)
	}
	if err != nil {
		return fmt.Errorf("tenant %s exists, but its admins cannot sign for its authority yet: %w", authority.Tenant(), err)
	}
	return nil
}

func makeMemberDefault(ctx context.Context, authority *creto.Agent) error {
	body, err := (&ledger.TenantMemberDefaultBody{Enabled: true}).Encode()
	if err == nil {
		_, err = authority.Do(ctx, ledger.KindTenantMemberDefault, body)
	}
	if err != nil {
		return fmt.Errorf("tenant %s exists, but member is not its default role yet: %w", authority.Tenant(), err)
	}
	return nil
}

// makeStrict turns on least privilege in a new tenant.
func makeStrict(ctx context.Context, authority *creto.Agent) error {
	body, err := (&ledger.TenantStrictBody{Strict: true}).Encode()
	if err == nil {
		_, err = authority.Do(ctx, ledger.KindTenantStrict, body)
	}
	if err != nil {
		return fmt.Errorf("tenant %s exists but is not strict yet: %w", authority.Tenant(), err)
	}
	return nil
}
