package cmdenv

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/internal/names"
	"github.com/creto-systems/creto/internal/subaccount"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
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

// ErrUnknownSubject matches the error of ResolveSubject for a name that nothing has.
var ErrUnknownSubject = errors.New("not an id or a known name")

// ResolveSubject returns the identity, account or customer that an ID, NAME or KIND:NAME refers to.
// customer:NAME can also be the account of a workload's customer. Erasure cannot be undone, so the
// name must be unique, even among revoked identities.
func (env *Env) ResolveSubject(ctx context.Context, text string) (nhi.ID, error) {
	kinds := []names.Kind{names.Identity, names.Account, names.Customer}
	if kind, name, ok := strings.Cut(text, ":"); ok && slices.Contains(kinds, names.Kind(kind)) {
		kinds, text = []names.Kind{names.Kind(kind)}, name
	}
	var accounts []names.Entry
	if kinds[0] == names.Customer {
		// A caller who cannot read the names of accounts can still erase a billing customer.
		accounts, _ = subjectsNamed(ctx, env, names.Account, subaccount.Prefix+text)
	}
	if id, err := nhi.ParseID(text); err == nil && len(accounts) == 0 {
		return id, nil
	}
	var id nhi.ID
	var candidates []string
	for _, e := range accounts {
		id, candidates = e.ID, append(candidates, fmt.Sprintf("candidate: %s:%s", names.Account, e))
	}
	for _, kind := range kinds {
		matches, err := subjectsNamed(ctx, env, kind, text)
		if err != nil {
			return nhi.ID{}, fmt.Errorf("subject %q is not an id, and looking up %s names failed: %w", text, kind, err)
		}
		for _, e := range matches {
			if !paysForOneOf(ctx, env, e.ID, accounts) { // otherwise the account's erasure includes it
				id, candidates = e.ID, append(candidates, fmt.Sprintf("candidate: %s:%s", kind, e))
			}
		}
	}
	switch len(candidates) {
	case 0:
		hints := []string{"see `creto identity list`, `creto account list` or `creto customer list`"}
		if kinds[0] == names.Customer {
			hints = append(hints, "if the name of a workload's customer was erased, write WORKLOAD/"+subaccount.Prefix+text)
		}
		return nhi.ID{}, LocalError(fmt.Errorf("subject %q is %w", text, ErrUnknownSubject), hints...)
	case 1:
		return id, nil
	}
	return nhi.ID{}, LocalError(fmt.Errorf("subject name %q is ambiguous: %d matches", text, len(candidates)), candidates...)
}

func subjectsNamed(ctx context.Context, env *Env, kind names.Kind, name string) ([]names.Entry, error) {
	d, err := env.lookup(ctx, kind, name)
	switch {
	case err != nil:
		return nil, err
	case d.Partial:
		return nil, names.ErrPartial // a hidden object could have the same name
	}
	return d.AllMatches(name), nil
}

// paysForOneOf reports whether one of the accounts is known to be a billing customer's own.
func paysForOneOf(ctx context.Context, env *Env, customer nhi.ID, accounts []names.Entry) (found bool) {
	if len(accounts) == 0 {
		return false
	}
	_ = env.TenantCall(ctx, func(ctx context.Context, client *creto.Client, tenant []byte) error { // a failure makes the name ambiguous
		r, err := cretov1.NewCustomerServiceClient(client).GetCustomer(ctx, &cretov1.GetCustomerRequest{Tenant: tenant, Id: customer[:]})
		found = slices.ContainsFunc(accounts, func(e names.Entry) bool { return e.ID == names.ToID(r.GetCustomer().GetAccount()) })
		return err
	})
	return found
}
