package cmdenv

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/internal/names"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// IdentityEraseCmd returns the command shared by `creto identity erase` and `creto erase leaf`.
func (env *Env) IdentityEraseCmd() *cobra.Command {
	return &cobra.Command{
		Use: "erase INDEX", Short: "Erase the personal data attached to a leaf",
		Long: `Erase a leaf's addenda, such as the name attached to an identity's registration. The leaf and its
proof remain valid because they contain only a salted digest of the data. Requires the tenant's
authority key (--as).`,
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

// ResolveSubject returns the identity, account or customer that an ID, NAME or KIND:NAME refers to.
// Erasure cannot be undone, so the name must be unique, even among revoked identities.
func (env *Env) ResolveSubject(ctx context.Context, text string) (nhi.ID, error) {
	kinds := []names.Kind{names.Identity, names.Account, names.Customer}
	if kind, name, ok := strings.Cut(text, ":"); ok && slices.Contains(kinds, names.Kind(kind)) {
		kinds, text = []names.Kind{names.Kind(kind)}, name
	}
	if id, err := nhi.ParseID(text); err == nil {
		return id, nil
	}
	var id nhi.ID
	var candidates []string
	for _, kind := range kinds {
		d, err := env.lookup(ctx, kind, text)
		if err == nil && d.Partial {
			err = names.ErrPartial // a hidden object could have the same name
		}
		if err != nil {
			return nhi.ID{}, fmt.Errorf("subject %q is not an id, and looking up %s names failed: %w", text, kind, err)
		}
		for _, e := range d.AllMatches(text) {
			id, candidates = e.ID, append(candidates, fmt.Sprintf("candidate: %s:%s", kind, e))
		}
	}
	switch len(candidates) {
	case 0:
		return nhi.ID{}, LocalError(fmt.Errorf("subject %q is not an id or a known name", text),
			"see `creto identity list`, `creto account list` or `creto customer list`")
	case 1:
		return id, nil
	}
	return nhi.ID{}, LocalError(fmt.Errorf("subject name %q is ambiguous: %d matches", text, len(candidates)), candidates...)
}
