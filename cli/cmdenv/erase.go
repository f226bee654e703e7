package cmdenv

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// IdentityEraseCmd returns the command shared by `creto identity erase` and `creto erase leaf`.
func (env *Env) IdentityEraseCmd() *cobra.Command {
	return &cobra.Command{
		Use: "erase INDEX", Short: "Erase the personal data attached to a leaf",
		Long: `Erase a leaf's addenda, such as the name attached to an identity's registration. The leaf and its
proof remain valid because they contain only a salted digest of the data. Requires the tenant's
authority key (--as), or an admin's login under the rule of two admins.`,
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
				e, err := cretov1.NewEventServiceClient(w.Client).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant[:], Index: i, WithoutSignature: true})
				// Whoever may not read the leaf may still have it erased: then the ledger alone decides.
				switch state := e.GetEvent().GetAddendaState(); {
				case err != nil || state == "present":
				case state == "":
					return &Failure{Code: ExitNotFound, Err: fmt.Errorf("nothing to erase: leaf %d has no addenda", i), Hints: []string{"to erase a name, use the index printed by `creto identity create` or `creto account create`"}}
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

// SubjectsNamed returns everything of a kind that has a name, even revoked identities.
func (env *Env) SubjectsNamed(ctx context.Context, kind names.Kind, name string) ([]names.Entry, error) {
	d, err := env.lookup(ctx, kind, name)
	switch {
	case err != nil:
		return nil, err
	case d.Partial:
		return nil, names.ErrPartial // a hidden object could have the same name
	}
	return d.AllMatches(name), nil
}
