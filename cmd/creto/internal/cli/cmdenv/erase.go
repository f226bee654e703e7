package cmdenv

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func (env *Env) IdentityEraseCmd() *cobra.Command {
	return &cobra.Command{
		Use: "erase INDEX", Short: "Erase the personal data beside a leaf",
		Long: `Erase the addenda of a leaf: the name in the leaf that registered somebody, for example. The leaf and its proof stay whole,
because only a salted digest of what is erased stands in them. Signed by the tenant's authority (--as).`,
		Example: "  creto identity erase 17 --as acme/authority.key",
		Args:    ExactArgs("INDEX"),
		RunE: func(c *cobra.Command, args []string) error {
			i, err := ParseIndex("leaf", args[0])
			if err != nil {
				return err
			}
			body, err := (&registry.EraseBody{Index: i}).Encode()
			if err != nil {
				return UsageError(err)
			}
			return env.Act(c.Context(), ByAuthority, func(ctx context.Context, w *Actor) error {
				tenant := w.Tenant()
				e, err := cretov1.NewEventServiceClient(w.Client).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant[:], Index: i})
				// Whoever may not read the leaf may still have it erased: then the ledger alone decides.
				switch state := e.GetEvent().GetAddendaState(); {
				case err != nil || state == "present":
				case state == "":
					return &Failure{Code: ExitNotFound, Err: fmt.Errorf("nothing to erase: leaf %d has no addenda", i), Hints: []string{"a name stands beside the leaf that `creto identity create` or `creto account create` printed as its index"}}
				default:
					return &Failure{Code: ExitNotFound, Err: fmt.Errorf("nothing to erase: the addenda of leaf %d were %s", i, state)}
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
