package billing

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/internal/invoicing"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type customerView struct {
	ID          string           `json:"id"`
	Account     string           `json:"account"`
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

func (v *customerView) setPersonal(p cmdenv.Personal) {
	v.Name, v.Email, v.Address, v.TaxID, v.ExternalIDs = p.Name, p.Email, p.Address, p.TaxID, p.ExternalIDs
}

// heldRow is an account with what was used before anybody knew whose it was.
type heldRow struct {
	Account  string       `json:"account"`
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

func NewCustomerCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("customer", "Who pays for what is used at an account",
		`A customer pays for what is used at its account and below. Other systems know customers by ids of their own: usage that names one
(creto usage add --external-customer) is charged where it belongs; what an unknown id uses is kept until somebody says whose it is.`,
		newCustomerCreateCmd(env), newCustomerUpdateCmd(env), newCustomerListCmd(env), newCustomerShowCmd(env), newCustomerPayerCmd(env), newCustomerUnassignedCmd(env), newCustomerAssignCmd(env))
}

// personalFlags are those of what is kept beside the log.
func personalFlags(c *cobra.Command, p *cmdenv.Personal) {
	f := c.Flags()
	f.StringVar(&p.Name, "name", "", "what it is called; kept erasable, beside the log, as the next ones are")
	f.StringVar(&p.Email, "email", "", "where invoices go")
	f.StringVar(&p.Address, "address", "", "postal address")
	f.StringVar(&p.TaxID, "tax-id", "", "VAT or other tax number")
	f.StringArrayVar(&p.ExternalIDs, "external-id", nil, "id by which another system knows it; repeat it")
}

func newCustomerCreateCmd(env *cmdenv.Env) *cobra.Command {
	var b kind.CustomerBody
	var p cmdenv.Personal
	c := &cobra.Command{
		Use: "create ACCOUNT", Short: "Let a customer pay for an account and all below it",
		Long: `Let a customer pay for an account and all below it. Its names are kept beside the log, where they can be erased; of ids of other systems
the log holds a digest. Who can guess such an id can find out that it is there: random ones tell nothing.

Signed by the tenant's authority (--as), or under a link that allows customer.set on the tenant's root account.`,
		Example: "  creto customer create ACCOUNT --currency EUR --name 'Acme GmbH' --external-id cus_81",
		Args:    cmdenv.ExactArgs("ACCOUNT"),
		RunE: func(c *cobra.Command, args []string) error {
			var err error
			if b.Account, err = cmdenv.ParseID("account", args[0]); err != nil {
				return err
			}
			if b.ID, err = cmdenv.NewID(); err != nil {
				return err
			}
			if err := b.Check(); err != nil {
				return cmdenv.UsageError(err)
			}
			return env.Act(c.Context(), cmdenv.ByAuthority, func(ctx context.Context, w *cmdenv.Actor) error { return setCustomer(ctx, env, w, &b, &p, nil) })
		},
	}
	c.Flags().StringVar(&b.Currency, "currency", "", "of its invoices: EUR, USD, …")
	c.Flags().StringVar(&b.Zone, "zone", "", "time zone of its periods (default: the tenant's)")
	personalFlags(c, &p)
	return c
}

// setCustomer signs a customer with the external ids that it has and those that are new.
func setCustomer(ctx context.Context, env *cmdenv.Env, w *cmdenv.Actor, b *kind.CustomerBody, p *cmdenv.Personal, known []nhi.Digest) error {
	b.Externals = invoicing.ExternalDigests(w.Tenant(), p.ExternalIDs, known...)
	body, err := b.Encode()
	if err != nil {
		return cmdenv.UsageError(err)
	}
	r, err := w.Do(ctx, kind.CustomerSet, body, append(p.Addendum(), creto.WithAccount(w.Tenant()))...)
	if err != nil {
		return err
	}
	return env.PrintObject(customerView{
		ID: b.ID.String(), Account: b.Account.String(), Currency: b.Currency, Zone: b.Zone, Name: p.Name, Email: p.Email, Address: p.Address, TaxID: p.TaxID,
		ExternalIDs: p.ExternalIDs, Digests: cmdenv.Map(b.Externals, func(d nhi.Digest) string { return hex.EncodeToString(d[:]) }), Since: cmdenv.Count(r.Index),
	})
}

func newCustomerUpdateCmd(env *cmdenv.Env) *cobra.Command {
	var p cmdenv.Personal
	var zone string
	var drop []string
	c := &cobra.Command{
		Use: "update CUSTOMER", Short: "Change a customer's names, zone and ids at other systems",
		Long: `Change a customer. Name, addresses and tax number that are not given anew are copied to the new leaf, so that invoices
keep them: if you may not read them, the change is refused. "creto erase subject CUSTOMER" erases all copies.
Ids of other systems go on counting until they are dropped. Account and currency cannot change.`,
		Example: "  creto customer update CUSTOMER --external-id cus_82 --drop-external-id cus_81",
		Args:    cmdenv.ExactArgs("CUSTOMER"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := cmdenv.ParseID("customer", args[0])
			if err != nil {
				return err
			}
			return env.Act(c.Context(), cmdenv.ByAuthority, func(ctx context.Context, w *cmdenv.Actor) error {
				tenant := w.Tenant()
				r, err := cretov1.NewCustomerServiceClient(w.Client).GetCustomer(ctx, &cretov1.GetCustomerRequest{Tenant: tenant[:], Id: id[:]})
				if err != nil {
					return err
				}
				old := r.GetCustomer()
				if len(old.GetAccount()) != len(nhi.ID{}) {
					return errors.New("the server shows a customer without an account")
				}
				b := kind.CustomerBody{ID: id, Account: nhi.ID(old.GetAccount()), Currency: old.GetCurrency(), Zone: old.GetZone()}
				if zone != "" {
					b.Zone = zone
				}
				was, err := cmdenv.FetchPersonal(ctx, w.Client, tenant[:], old.GetSinceIndex(), nil)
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
				gone := invoicing.ExternalDigests(tenant, drop)
				var known []nhi.Digest
				for _, e := range old.GetExternalIds() {
					if d := (nhi.Digest{}); copy(d[:], e) == len(d) && !slices.Contains(gone, nhi.Digest(e)) {
						known = append(known, nhi.Digest(e))
					}
				}
				return setCustomer(ctx, env, w, &b, &p, known)
			})
		},
	}
	c.Flags().StringVar(&zone, "zone", "", "time zone of its periods")
	c.Flags().StringArrayVar(&drop, "drop-external-id", nil, "id of another system that is no longer this customer's; repeat it")
	personalFlags(c, &p)
	return c
}

func newCustomerListCmd(env *cmdenv.Env) *cobra.Command {
	var limit uint32
	c := &cobra.Command{
		Use: "list", Short: "List the customers", Args: cmdenv.NoArgs, Example: "  creto customer list\n  creto customer list -o json",
		RunE: func(c *cobra.Command, _ []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				rpc := cretov1.NewCustomerServiceClient(cl)
				return cmdenv.PrintPages(env, limit, func(size uint32, cursor string) ([]customerView, string, error) {
					r, err := rpc.ListCustomers(ctx, &cretov1.ListCustomersRequest{Tenant: tenant, PageSize: size, Cursor: cursor})
					if err != nil {
						return nil, "", err
					}
					rows := cmdenv.Map(r.GetCustomers(), customerOf)
					return rows, r.GetNextCursor(), cmdenv.WithPersonal(ctx, env, cl, tenant, rows, func(v *customerView) (cmdenv.Count, func(cmdenv.Personal)) { return v.Since, v.setPersonal })
				})
			})
		},
	}
	c.Flags().Uint32Var(&limit, "limit", 0, "at most this many (default: all)")
	return c
}

func newCustomerShowCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "show CUSTOMER", Short: "Show a customer, its names if they may be seen, and what it pays for besides its account",
		Example: "  creto customer show CUSTOMER\n  creto customer show CUSTOMER -o json", Args: cmdenv.ExactArgs("CUSTOMER"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := cmdenv.ParseID("customer", args[0])
			if err != nil {
				return err
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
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
				v.Held = cmdenv.Map(r.GetHeld(), func(h *cretov1.HeldAccount) heldRow {
					return heldRow{cmdenv.IDOf(h.GetAccount()), cmdenv.Count(h.GetFirstIndex()), cmdenv.Count(h.GetLastIndex()), cmdenv.Count(h.GetEvents()), cmdenv.Count(h.GetAssignedIndex())}
				})
				v.Read = cmdenv.ReadOf(r.GetRead())
				env.SayRead(r.GetRead())
				return env.PrintObject(v)
			})
		},
	}
}

type payerView struct {
	Customer     string           `json:"customer"`
	Subscription string           `json:"subscription,omitempty"`
	Account      string           `json:"account"`
	Read         *cmdenv.ReadView `json:"read,omitempty" table:"-"`
}

func (v payerView) QuietID() string { return v.Customer }

func newCustomerPayerCmd(env *cmdenv.Env) *cobra.Command {
	var subscription, customer, at string
	c := &cobra.Command{
		Use: "payer [ACCOUNT]", Short: "Show who pays for an account, or for an id of another system",
		Example: "  creto customer payer ACCOUNT\n  creto customer payer --external-subscription sub_42 --at 1200",
		Args:    cmdenv.OptionalArg,
		RunE: func(c *cobra.Command, args []string) error {
			req := &cretov1.ResolvePayerRequest{}
			named := 0
			if len(args) == 1 {
				id, err := cmdenv.ParseID("account", args[0])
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
				return cmdenv.UsageError(errors.New("name one thing that somebody pays for"), "an account, --external-subscription or --external-customer")
			}
			if at != "" {
				i, err := cmdenv.ParseIndex("--at", at)
				if err != nil {
					return err
				}
				req.Index = &i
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
	c.Flags().StringVar(&subscription, "external-subscription", "", "subscription's id at another system")
	c.Flags().StringVar(&customer, "external-customer", "", "customer's id at another system, or subject of its events")
	c.Flags().StringVar(&at, "at", "", "as of the leaf of this index (default: now)")
	return c
}

type unassignedView struct {
	External string       `json:"external_digest"`
	Text     []string     `json:"external_ids,omitempty"`
	Account  string       `json:"account"`
	Events   cmdenv.Count `json:"events"`
	First    cmdenv.Count `json:"first_index"`
	Last     cmdenv.Count `json:"last_index"`
}

func (v unassignedView) QuietID() string { return v.External }

func newCustomerUnassignedCmd(env *cmdenv.Env) *cobra.Command {
	var limit uint32
	c := &cobra.Command{
		Use: "unassigned", Short: "List the ids of other systems that nobody knows",
		Long: `List the ids of other systems whose usage nobody is known to pay for, with the text of the id if it may be seen. The account holds what was
used: creto usage query --account ACCOUNT. A row of zeros is what further ids used together, once there are 10,000.`,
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
	c.Flags().Uint32Var(&limit, "limit", 0, "at most this many (default: all)")
	return c
}

type assignedView struct {
	Index   cmdenv.Count `json:"index"`
	Account string       `json:"account,omitempty"`
	Events  cmdenv.Count `json:"events"`
	First   cmdenv.Count `json:"first_index,omitempty"`
	Last    cmdenv.Count `json:"last_index,omitempty"`
	Since   cmdenv.Count `json:"wrong_since,omitempty"` // leaf from which on the id named another customer
}

func (v assignedView) QuietID() string { return v.Index.String() }

func newCustomerAssignCmd(env *cmdenv.Env) *cobra.Command {
	var instead string
	c := &cobra.Command{
		Use: "assign DIGEST SUBSCRIPTION", Short: "Say whose an unknown id of another system is",
		Long: `Say whose an id of another system is that nobody knew. What comes next is charged to the subscription's account; what was used under the id
before stays in the account that is shown, and the subscription's customer pays for it.

With --instead-of it is taken back from a customer that it was wrongly assigned to: all that was used under it is the subscription's then, as if it had never
been anybody else's. Invoices that were issued before do not change: creto invoice rerate --payers says what they were wrong by.`,
		Example: "  creto customer assign DIGEST SUBSCRIPTION\n  creto customer assign DIGEST SUBSCRIPTION --instead-of CUSTOMER", Args: cmdenv.ExactArgs("DIGEST", "SUBSCRIPTION"),
		RunE: func(c *cobra.Command, args []string) error {
			var b kind.AssignBody
			raw, err := hex.DecodeString(args[0])
			if err != nil || copy(b.External[:], raw) != len(b.External) || len(raw) != len(b.External) {
				return cmdenv.UsageError(fmt.Errorf("%q is no digest of an external id", args[0]), "creto customer unassigned lists them")
			}
			if b.Subscription, err = cmdenv.ParseID("subscription", args[1]); err != nil {
				return err
			}
			if instead != "" {
				if b.Instead, err = cmdenv.ParseID("--instead-of", instead); err != nil {
					return err
				}
			}
			body, err := b.Encode()
			if err != nil {
				return cmdenv.UsageError(err)
			}
			return env.Act(c.Context(), cmdenv.ByAuthority, func(ctx context.Context, w *cmdenv.Actor) error {
				r, err := w.Do(ctx, kind.CustomerAssign, body, creto.WithAccount(w.Tenant()))
				if err != nil {
					return err
				}
				was, err := kind.DecodeAssigned(r.Detail)
				if err != nil {
					return fmt.Errorf("read answer: %w", err)
				}
				return env.PrintObject(assignedView{cmdenv.Count(r.Index), cmdenv.IDOf(was.Account[:]), cmdenv.Count(was.Events), cmdenv.Count(was.First), cmdenv.Count(was.Last), cmdenv.Count(was.Since)})
			})
		},
	}
	c.Flags().StringVar(&instead, "instead-of", "", "customer that the id was wrongly assigned to")
	return c
}
