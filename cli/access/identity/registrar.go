package identity

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func newIdentityConfirmCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "confirm IDENTITY", Short: "Confirm an identity that a registrar created",
		Long: `Confirm that an identity which a registrar created belongs to whom its name says. Until then, a
person cannot vote, and no identity can be granted another role. Before you confirm a person,
ask them whether they hold the key or have used the invitation.

Signed by a tenant admin or the tenant's authority.`,
		Example: "  creto identity confirm erin",
		Args:    cmdenv.ExactArgs("IDENTITY"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := env.ResolveIdentity(c.Context(), args[0])
			if err != nil {
				return err
			}
			body, err := (&registry.ConfirmBody{ID: id}).Encode()
			if err != nil {
				return exit.UsageError(err)
			}
			return signing.Do(c.Context(), env, signing.ByAuthority, registry.KindConfirm, body)
		},
	}
}

// lookUp returns an identity, or nil if the connection cannot read it. It is only for notes.
func lookUp(ctx context.Context, w *signing.Actor, id nhi.ID) *cretov1.Identity {
	tenant := w.Tenant()
	r, _ := cretov1.NewIdentityServiceClient(w.Client).GetIdentity(ctx, &cretov1.GetIdentityRequest{Tenant: tenant[:], Id: id[:]})
	return r.GetIdentity()
}

func hasRole(who *cretov1.Identity, role roles.Role) bool {
	return slices.Contains(who.GetRoles(), role.String())
}

// noteFormerRegistrar says what remains of a registrar's work.
func noteFormerRegistrar(env *cmdenv.Env, id nhi.ID) {
	env.Infof("the identities, delegations and tokens that this registrar issued stay valid; review them with "+
		"`creto identity list --registered-by %[1]s` and `creto event list --agent %[1]s`", id)
}

// createConnectionToken creates the token with which a registrar or a tenant admin connects.
func createConnectionToken(ctx context.Context, env *cmdenv.Env, name, out string, ttl time.Duration) error {
	id, err := env.ResolveIdentity(ctx, name)
	if err != nil {
		return err
	}
	return signing.Act(ctx, env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
		tenant := w.Tenant()
		t, err := cretov1.NewIdentityServiceClient(w.Client).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: tenant[:]})
		if err != nil {
			return err
		}
		switch who := lookUp(ctx, w, id); {
		case who == nil, hasRole(who, roles.Registrar): // the ledger decides
		case !hasRole(who, roles.TenantAdmin):
			return exit.UsageError(fmt.Errorf("%s is neither a registrar nor a tenant admin", name),
				"grant the role with `creto role set`, or use --agent for an agent's token")
		case !t.GetDelegatedAdmin():
			return exit.UsageError(errors.New("this tenant's admins cannot sign in place of its authority"),
				"run `creto tenant set --delegated-admin` as the authority")
		}
		w.BeforeSecondAdmin(signing.Note(storedTokenNote, out))
		v, err := createAgentToken(ctx, env, w, &registry.TokenCreateBody{Agent: id, Actions: []string{registry.ActionConnect}}, out, ttl)
		if err != nil {
			return err
		}
		return env.PrintObject(v)
	})
}
