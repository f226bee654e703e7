package billing

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/billing/customeraccount"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type customerView struct {
	ID          string           `json:"id"`
	Account     string           `json:"account" table:"account"`
	Currency    string           `json:"currency"`
	Zone        string           `json:"zone,omitempty"`
	Name        string           `json:"name,omitempty"`
	Email       string           `json:"email,omitempty"`
	Address     string           `json:"address,omitempty"`
	TaxID       string           `json:"tax_id,omitempty"`
	ExternalIDs []string         `json:"external_ids,omitempty"`
	Digests     []string         `json:"external_digests,omitempty" table:"-"`
	Held        []heldRow        `json:"held,omitempty"`
	Since       cmdenv.Count     `json:"since_index"`
	Read        *cmdenv.ReadView `json:"read,omitempty" table:"-"`
}

func (v customerView) QuietID() string { return v.ID }

func (customerView) NameKind() names.Kind { return names.Customer }

func (v *customerView) setPersonal(p names.Personal) {
	v.Name, v.Email, v.Address, v.TaxID, v.ExternalIDs = p.Name, p.Email, p.Address, p.TaxID, p.ExternalIDs
}

// fillCustomerNames names the customers for a role that reads their names but not their other details.
func fillCustomerNames(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant []byte, rows []customerView) error {
	if slices.ContainsFunc(rows, func(v customerView) bool { return v.Name != "" }) {
		return nil
	}
	return cmdenv.WithNames(ctx, env, cl, tenant, rows, func(v *customerView) (cmdenv.Count, *string) { return v.Since, &v.Name })
}

// heldRow is an account with what was used before anybody knew whose it was.
type heldRow struct {
	Account  string       `json:"account" table:"account"`
	First    cmdenv.Count `json:"first_index"`
	Last     cmdenv.Count `json:"last_index"`
	Events   cmdenv.Count `json:"events"`
	Assigned cmdenv.Count `json:"assigned_index"`
}

func customerOf(p *cretov1.Customer) customerView {
	return customerView{
		ID: cmdenv.IDOf(p.GetId()), Account: cmdenv.IDOf(p.GetAccount()), Currency: p.GetCurrency(), Zone: p.GetZone(), Digests: cmdenv.Map(p.GetExternalIds(), cmdenv.HashOf),
		Since: cmdenv.Count(p.GetSinceIndex()),
	}
}

// NewCustomerCmd returns the "customer" command group.
func NewCustomerCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("customer", "Manage customers",
		`A customer pays for the usage of one account and its descendants. Usage can also name a customer by
an external ID (creto usage add --external-customer). Usage with an unknown external ID is held
until you assign it.`,
		newCustomerCreateCmd(env), newCustomerUpdateCmd(env), newCustomerListCmd(env), newCustomerShowCmd(env), newCustomerBalanceCmd(env), newCustomerPayerCmd(env), newCustomerUnassignedCmd(env), newCustomerAssignCmd(env))
}

// personalFlags are those of what is kept beside the log.
func personalFlags(c *cobra.Command, p *names.Personal) {
	f := c.Flags()
	f.StringVar(&p.Name, "name", "", "customer name (erasable)")
	f.StringVar(&p.Email, "email", "", "billing email address (erasable)")
	f.StringVar(&p.Address, "address", "", "postal address (erasable)")
	f.StringVar(&p.TaxID, "tax-id", "", "VAT or other tax ID (erasable)")
	f.StringArrayVar(&p.ExternalIDs, "external-id", nil, "the customer's ID in another system (repeatable)")
}

func newCustomerCreateCmd(env *cmdenv.Env) *cobra.Command {
	var b kind.CustomerBody
	var p names.Personal
	var flags termsFlags
	c := &cobra.Command{
		Use: "create [ACCOUNT]", Short: "Create a customer",
		Long: `Create a customer who pays for an account and its descendants. Without ACCOUNT, the command creates
an account named after --name.

Personal data is stored outside the log and can be erased. The log keeps a digest of each external
ID, so a reader who guesses an ID can confirm it; prefer random IDs.

Signed by the tenant's authority or a tenant admin (--as), or under a delegation that allows
customer.set on the root account.

` + termsHelp,
		Example: "  creto customer create --name Acme --currency EUR\n  creto customer create sales --name Acme --currency EUR --external-id cus_81",
		Args:    cmdenv.OptionalArg,
		RunE: func(c *cobra.Command, args []string) error {
			var account customeraccount.Account
			var err error
			switch {
			case len(args) == 1:
				account, err = customeraccount.Resolve(c.Context(), env, args[0])
				b.Account = account.ID
			case p.Name == "":
				err = exit.UsageError(errors.New("ACCOUNT or --name is required"))
			default:
				b.Account, err = newAccountID(c.Context(), env, p.Name)
			}
			if err != nil {
				return err
			}
			if b.ID, err = cmdenv.NewID(); err != nil {
				return err
			}
			if err := b.Check(); err != nil {
				return exit.UsageError(err)
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				terms, err := flags.next(ctx, env, w, &b, &kind.TermsBody{Customer: b.ID})
				switch {
				case err != nil:
					return err
				case len(args) == 0:
					return createWithAccount(ctx, env, w, kind.AccountBody{ID: b.Account, Type: "org"}, p.Name, &b, &p, terms)
				case !account.Exists:
					return createWithAccount(ctx, env, w, account.Body(), account.Name, &b, &p, terms)
				}
				return setCustomer(ctx, env, w, &b, &p, nil, nil, terms)
			})
		},
	}
	c.Flags().StringVar(&b.Currency, "currency", "", "invoice currency, such as EUR or USD")
	c.Flags().StringVar(&b.Zone, "zone", "", "time zone of billing periods (default: the tenant's)")
	personalFlags(c, &p)
	flags.register(c)
	return c
}

// newAccountID returns the ID for a new account, unless an account already has the name.
func newAccountID(ctx context.Context, env *cmdenv.Env, name string) (nhi.ID, error) {
	if _, err := env.ResolveAccount(ctx, name); err == nil {
		return nhi.ID{}, exit.LocalError(fmt.Errorf("an account named %q exists", name), "pass it as ACCOUNT, or choose another --name")
	}
	return cmdenv.NewID()
}

// createWithAccount creates a customer's account, and then the customer.
func createWithAccount(ctx context.Context, env *cmdenv.Env, w *signing.Actor, a kind.AccountBody, name string, b *kind.CustomerBody, p *names.Personal, terms *kind.TermsBody) error {
	body, err := a.Encode()
	if err != nil {
		return err
	}
	var account, created *creto.Result
	err = w.Together(func() (err error) {
		if account, err = w.Do(ctx, kind.Account, body, append(cmdenv.NameAddendum(name), creto.WithAccount(cmp.Or(a.Parent, w.Tenant())))...); err != nil {
			return err
		}
		env.ForgetNames()
		created, err = signCustomer(ctx, w, b, p, nil, terms)
		return err
	})
	if err == nil {
		return printCustomer(ctx, env, w, b, p, created, terms)
	}
	if isCommitted(account) && !isCommitted(created) {
		env.Infof("account %q was created; to try again, name it: creto customer create %s …", name, b.Account)
	}
	return err
}

func isCommitted(r *creto.Result) bool { return r != nil && r.Index > 0 && r.Err() == nil }

// setCustomer signs and prints a customer. It keeps its old terms if terms is nil.
func setCustomer(ctx context.Context, env *cmdenv.Env, w *signing.Actor, b *kind.CustomerBody, p *names.Personal, known []nhi.Digest, old, terms *kind.TermsBody) error {
	var r *creto.Result
	err := w.Together(func() (err error) {
		r, err = signCustomer(ctx, w, b, p, known, terms)
		return err
	})
	if err != nil {
		return err
	}
	return printCustomer(ctx, env, w, b, p, r, cmp.Or(terms, old))
}

// signCustomer signs a customer with the external ids that it has and those that are new, and then its
// terms unless they are nil.
func signCustomer(ctx context.Context, w *signing.Actor, b *kind.CustomerBody, p *names.Personal, known []nhi.Digest, terms *kind.TermsBody) (*creto.Result, error) {
	b.Externals = invoicing.ExternalDigests(w.Tenant(), p.ExternalIDs, known...)
	body, err := b.Encode()
	if err != nil {
		return nil, exit.UsageError(err)
	}
	r, err := w.Do(ctx, kind.CustomerSet, body, append(p.Addendum(), creto.WithAccount(w.Tenant()))...)
	if err != nil {
		return r, err
	}
	if err := signTerms(ctx, w, terms); err != nil {
		return r, fmt.Errorf("customer %s is set, but not its terms: %w", b.ID, err)
	}
	return r, nil
}

func printCustomer(ctx context.Context, env *cmdenv.Env, w *signing.Actor, b *kind.CustomerBody, p *names.Personal, r *creto.Result, terms *kind.TermsBody) error {
	v := customerView{
		ID: b.ID.String(), Account: b.Account.String(), Currency: b.Currency, Zone: b.Zone, Name: p.Name, Email: p.Email, Address: p.Address, TaxID: p.TaxID,
		ExternalIDs: p.ExternalIDs, Digests: cmdenv.Map(b.Externals, func(d nhi.Digest) string { return hex.EncodeToString(d[:]) }), Since: cmdenv.Count(r.Index),
	}
	return printWithTerms(ctx, env, w.Client, w.Tenant(), v, terms)
}

func newCustomerUpdateCmd(env *cmdenv.Env) *cobra.Command {
	var p names.Personal
	var zone string
	var drop []string
	var flags termsFlags
	c := &cobra.Command{
		Use: "update CUSTOMER", Short: "Update a customer's details, terms, time zone or external IDs",
		Long: `Update a customer. A name, address or tax ID that you omit is copied from the previous version, so
the update is refused if you cannot read them. "creto erase subject CUSTOMER" erases every copy.

External IDs remain until you drop them. The account and currency cannot change.

` + termsHelp,
		Example: "  creto customer update Acme --external-id cus_82 --drop-external-id cus_81\n" +
			"  creto customer update Acme --discount loyalty=20% --discount-until 2027-07-01 --tax VAT=19 --days-to-pay 30",
		Args: cmdenv.ExactArgs("CUSTOMER"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := resolveCustomer(c.Context(), env, args[0])
			if err != nil {
				return err
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				tenant := w.Tenant()
				r, err := cretov1.NewCustomerServiceClient(w.Client).GetCustomer(ctx, &cretov1.GetCustomerRequest{Tenant: tenant[:], Id: id[:]})
				if err != nil {
					return err
				}
				old := r.GetCustomer()
				if len(old.GetAccount()) != len(nhi.ID{}) {
					return errors.New("the server returned a customer without an account")
				}
				b := kind.CustomerBody{ID: id, Account: nhi.ID(old.GetAccount()), Currency: old.GetCurrency(), Zone: old.GetZone()}
				if zone != "" {
					b.Zone = zone
				}
				oldTerms := customer.TermsOf(id, r.GetTerms())
				terms, err := flags.next(ctx, env, w, &b, oldTerms)
				if err != nil {
					return err
				}
				details := []string{"name", "email", "address", "tax-id", "zone", "external-id", "drop-external-id"}
				if terms != nil && !slices.ContainsFunc(details, c.Flags().Changed) { // the billing role may set only terms
					if err := signTerms(ctx, w, terms); err != nil {
						return err
					}
					return showCustomer(ctx, env, w.Client, tenant[:], id)
				}
				was, err := names.Fetch(ctx, w.Client, tenant[:], old.GetSinceIndex(), nil)
				switch status.Code(err) {
				case codes.PermissionDenied:
					err = cmdenv.CustomerError(invoicing.CheckNoPersonalData(ctx, w.Client, tenant[:], old.GetSinceIndex(), id.String()))
				case codes.NotFound, codes.OutOfRange:
					err = nil // pruned
				}
				if err != nil {
					return err
				}
				keep := func(flag string, is *string, was string) {
					if !c.Flags().Changed(flag) {
						*is = was
					}
				}
				keep("name", &p.Name, was.Name)
				keep("email", &p.Email, was.Email)
				keep("address", &p.Address, was.Address)
				keep("tax-id", &p.TaxID, was.TaxID)
				p.Details = was.Details
				gone := invoicing.ExternalDigests(tenant, drop)
				var known []nhi.Digest
				for _, e := range old.GetExternalIds() {
					if d := (nhi.Digest{}); copy(d[:], e) == len(d) && !slices.Contains(gone, nhi.Digest(e)) {
						known = append(known, nhi.Digest(e))
					}
				}
				for _, text := range was.ExternalIDs {
					if slices.Contains(known, kind.External(tenant, kind.ExternalCustomer, text)) && !slices.Contains(p.ExternalIDs, text) {
						p.ExternalIDs = append(p.ExternalIDs, text)
					}
				}
				return setCustomer(ctx, env, w, &b, &p, known, oldTerms, terms)
			})
		},
	}
	c.Flags().StringVar(&zone, "zone", "", "time zone of billing periods")
	c.Flags().StringArrayVar(&drop, "drop-external-id", nil, "external ID to remove (repeatable)")
	personalFlags(c, &p)
	flags.register(c)
	return c
}

func newCustomerListCmd(env *cmdenv.Env) *cobra.Command {
	var limit uint32
	c := &cobra.Command{
		Use: "list", Short: "List customers", Args: cmdenv.NoArgs, Example: "  creto customer list\n  creto customer list -o json",
		RunE: func(c *cobra.Command, _ []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				rpc := cretov1.NewCustomerServiceClient(cl)
				return cmdenv.PrintPages(env, limit, func(size uint32, cursor string) ([]customerView, string, error) {
					r, err := rpc.ListCustomers(ctx, &cretov1.ListCustomersRequest{Tenant: tenant, PageSize: size, Cursor: cursor})
					if err != nil {
						return nil, "", err
					}
					rows := cmdenv.Map(r.GetCustomers(), customerOf)
					err = cmdenv.WithPersonal(ctx, env, cl, tenant, rows, func(v *customerView) (cmdenv.Count, func(names.Personal)) { return v.Since, v.setPersonal })
					if err != nil {
						return nil, "", err
					}
					return rows, r.GetNextCursor(), fillCustomerNames(ctx, env, cl, tenant, rows)
				})
			})
		},
	}
	c.Flags().Uint32Var(&limit, "limit", 0, "maximum number of rows (default: all)")
	return c
}

func newCustomerShowCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "show CUSTOMER", Short: "Show a customer, its terms and its assigned usage",
		Example: "  creto customer show Acme\n  creto customer show Acme -o json", Args: cmdenv.ExactArgs("CUSTOMER"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := resolveCustomer(c.Context(), env, args[0])
			if err != nil {
				return err
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				return showCustomer(ctx, env, cl, tenant, id)
			})
		},
	}
}

func showCustomer(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant []byte, id nhi.ID) error {
	r, err := cretov1.NewCustomerServiceClient(cl).GetCustomer(ctx, &cretov1.GetCustomerRequest{Tenant: tenant, Id: id[:]})
	if err != nil {
		return err
	}
	v := customerOf(r.GetCustomer())
	p, err := cmdenv.PersonalOf(ctx, cl, tenant, r.GetCustomer().GetSinceIndex())
	if err != nil {
		return err
	}
	v.setPersonal(p)
	rows := []customerView{v}
	if err := fillCustomerNames(ctx, env, cl, tenant, rows); err != nil {
		return err
	}
	v = rows[0]
	v.Held = cmdenv.Map(r.GetHeld(), func(h *cretov1.HeldAccount) heldRow {
		return heldRow{cmdenv.IDOf(h.GetAccount()), cmdenv.Count(h.GetFirstIndex()), cmdenv.Count(h.GetLastIndex()), cmdenv.Count(h.GetEvents()), cmdenv.Count(h.GetAssignedIndex())}
	})
	v.Read = cmdenv.ReadOf(r.GetRead())
	env.SayRead(r.GetRead())
	return printWithTerms(ctx, env, cl, nhi.ID(tenant), v, customer.TermsOf(id, r.GetTerms()))
}

type payerView struct {
	Customer     string           `json:"customer" table:"customer"`
	Subscription string           `json:"subscription,omitempty"`
	Account      string           `json:"account" table:"account"`
	Read         *cmdenv.ReadView `json:"read,omitempty" table:"-"`
}

func (v payerView) QuietID() string { return v.Customer }

func newCustomerPayerCmd(env *cmdenv.Env) *cobra.Command {
	var subscription, customer, at string
	c := &cobra.Command{
		Use: "payer [ACCOUNT]", Short: "Show which customer pays for an account or external ID",
		Example: "  creto customer payer acme\n  creto customer payer --external-subscription sub_42 --at 1200",
		Args:    cmdenv.OptionalArg,
		RunE: func(c *cobra.Command, args []string) error {
			req := &cretov1.ResolvePayerRequest{}
			named := 0
			if len(args) == 1 {
				id, err := env.ResolveAccount(c.Context(), args[0])
				if err != nil {
					return err
				}
				req.Of, named = &cretov1.ResolvePayerRequest_Account{Account: id[:]}, named+1
			}
			if subscription != "" {
				req.Of, named = &cretov1.ResolvePayerRequest_ExternalSubscriptionId{ExternalSubscriptionId: subscription}, named+1
			}
			if customer != "" {
				req.Of, named = &cretov1.ResolvePayerRequest_ExternalCustomerId{ExternalCustomerId: customer}, named+1
			}
			if named != 1 {
				return exit.UsageError(errors.New("exactly one account or external ID is required"), "pass ACCOUNT, --external-subscription or --external-customer")
			}
			var err error
			if req.Index, err = cmdenv.ParseAt(at); err != nil {
				return err
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				req.Tenant = tenant
				r, err := cretov1.NewCustomerServiceClient(cl).ResolvePayer(ctx, req)
				if err != nil {
					return err
				}
				env.SayRead(r.GetRead())
				return env.PrintObject(payerView{cmdenv.IDOf(r.GetCustomer()), cmdenv.IDOf(r.GetSubscription()), cmdenv.IDOf(r.GetAccount()), cmdenv.ReadOf(r.GetRead())})
			})
		},
	}
	c.Flags().StringVar(&subscription, "external-subscription", "", "external subscription ID")
	c.Flags().StringVar(&customer, "external-customer", "", "external customer ID, or the subject of its events")
	c.Flags().StringVar(&at, "at", "", "show the state at this leaf index (default: latest)")
	return c
}

type unassignedView struct {
	External string       `json:"external_digest"`
	Text     []string     `json:"external_ids,omitempty"`
	Account  string       `json:"account" table:"account"`
	Events   cmdenv.Count `json:"events"`
	First    cmdenv.Count `json:"first_index"`
	Last     cmdenv.Count `json:"last_index"`
}

func (v unassignedView) QuietID() string { return v.External }

func newCustomerUnassignedCmd(env *cmdenv.Env) *cobra.Command {
	var limit uint32
	c := &cobra.Command{
		Use: "unassigned", Short: "List external IDs that have no customer",
		Long: `List external IDs that have usage but no customer. An ID's text is shown if you may read it. To see
its usage, run "creto usage query --account ACCOUNT". After 10,000 unassigned IDs, further IDs share
one row whose digest is all zeros.`,
		Example: "  creto customer unassigned\n  creto customer assign \"$(creto customer unassigned -q | head -1)\" SUBSCRIPTION", Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				rpc := cretov1.NewCustomerServiceClient(cl)
				return cmdenv.PrintPages(env, limit, func(size uint32, cursor string) ([]unassignedView, string, error) {
					r, err := rpc.ListUnassigned(ctx, &cretov1.ListUnassignedRequest{Tenant: tenant, PageSize: size, Cursor: cursor})
					if err != nil {
						return nil, "", err
					}
					var out []unassignedView
					for _, u := range r.GetIds() {
						v := unassignedView{cmdenv.HexOf(u.GetExternalId()), nil, cmdenv.IDOf(u.GetAccount()), cmdenv.Count(u.GetEvents()), cmdenv.Count(u.GetFirstIndex()), cmdenv.Count(u.GetLastIndex())}
						if !env.Settings.Quiet && cmdenv.HashOf(u.GetExternalId()) != "" {
							p, err := cmdenv.PersonalOf(ctx, cl, tenant, u.GetFirstIndex())
							if err != nil {
								return nil, "", err
							}
							v.Text = p.ExternalIDs
						}
						out = append(out, v)
					}
					return out, r.GetNextCursor(), nil
				})
			})
		},
	}
	c.Flags().Uint32Var(&limit, "limit", 0, "maximum number of rows (default: all)")
	return c
}

type assignedView struct {
	Index   cmdenv.Count `json:"index"`
	Account string       `json:"account,omitempty" table:"account"`
	Events  cmdenv.Count `json:"events"`
	First   cmdenv.Count `json:"first_index,omitempty"`
	Last    cmdenv.Count `json:"last_index,omitempty"`
	Since   cmdenv.Count `json:"wrong_since,omitempty"` // leaf from which on the id named another customer
}

func (v assignedView) QuietID() string { return v.Index.String() }

func newCustomerAssignCmd(env *cmdenv.Env) *cobra.Command {
	var instead string
	c := &cobra.Command{
		Use: "assign DIGEST SUBSCRIPTION", Short: "Map an external ID to a customer",
		Long: `Map an unassigned external ID to a subscription. New usage is charged to the subscription's account.
Earlier usage stays in the holding account and is billed to the subscription's customer.

Use --instead-of to correct a wrong assignment: all of the ID's usage moves to the new subscription.
Each customer's next invoice bills or refunds the usage of months that are already invoiced.`,
		Example: "  creto customer assign DIGEST SUBSCRIPTION\n  creto customer assign DIGEST SUBSCRIPTION --instead-of Acme", Args: cmdenv.ExactArgs("DIGEST", "SUBSCRIPTION"),
		RunE: func(c *cobra.Command, args []string) error {
			var b kind.AssignBody
			raw, err := hex.DecodeString(args[0])
			if err != nil || copy(b.External[:], raw) != len(b.External) || len(raw) != len(b.External) {
				return exit.UsageError(fmt.Errorf("%q is not the digest of an external ID", args[0]), "`creto customer unassigned` lists the digests")
			}
			if b.Subscription, err = resolveSubscription(c.Context(), env, args[1]); err != nil {
				return err
			}
			if instead != "" {
				if b.Instead, err = resolveCustomer(c.Context(), env, instead); err != nil {
					return err
				}
			}
			body, err := b.Encode()
			if err != nil {
				return exit.UsageError(err)
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				r, err := w.Do(ctx, kind.CustomerAssign, body, creto.WithAccount(w.Tenant()))
				if err != nil {
					return err
				}
				was, err := kind.DecodeAssigned(r.Detail)
				if err != nil {
					return fmt.Errorf("decode response: %w", err)
				}
				return env.PrintObject(assignedView{cmdenv.Count(r.Index), cmdenv.IDOf(was.Account[:]), cmdenv.Count(was.Events), cmdenv.Count(was.First), cmdenv.Count(was.Last), cmdenv.Count(was.Since)})
			})
		},
	}
	c.Flags().StringVar(&instead, "instead-of", "", "customer to which the ID was wrongly assigned")
	return c
}
