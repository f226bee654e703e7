package signing

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// IdentityEraseCmd returns the command shared by `creto identity erase` and `creto erase leaf`.
func IdentityEraseCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "erase INDEX", Short: "Erase the personal data attached to a leaf",
		Long: `Erase a leaf's addenda, such as the name attached to an identity's registration. The leaf and its
proof remain valid because they contain only a salted digest of the data. Requires the tenant's
authority key (--as), or an admin's login under the rule of two admins.`,
		Example: "  creto identity erase 17 --as acme/authority.key",
		Args:    cmdenv.ExactArgs("INDEX"),
		RunE: func(c *cobra.Command, args []string) error {
			i, err := cmdenv.ParseIndex("leaf", args[0])
			if err != nil {
				return err
			}
			body, err := (&registry.EraseBody{Index: i}).Encode()
			if err != nil {
				return exit.UsageError(err)
			}
			return Act(c.Context(), env, ByAuthority, func(ctx context.Context, w *Actor) error {
				tenant := w.Tenant()
				e, err := cretov1.NewEventServiceClient(w.Client).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant[:], Index: i, WithoutSignature: true})
				// Whoever may not read the leaf may still have it erased: then the ledger alone decides.
				switch state := e.GetEvent().GetAddendaState(); {
				case err != nil || state == "present":
				case state == "":
					return &exit.Failure{Code: exit.NotFound, Err: fmt.Errorf("nothing to erase: leaf %d has no addenda", i), Hints: []string{"to erase a name, use the index printed by `creto identity create` or `creto account create`"}}
				default:
					return &exit.Failure{Code: exit.NotFound, Err: fmt.Errorf("nothing to erase: the addenda of leaf %d were %s", i, state)}
				}
				r, err := w.Do(ctx, registry.KindErase, body)
				if err != nil {
					return err
				}
				return env.PrintObject(SubmittedOf(r))
			})
		},
	}
}
