package billing

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/billing/invoicing"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type planRow struct {
	Name      string                  `json:"name"`
	Version   uint32                  `json:"version"`
	Currency  string                  `json:"currency"`
	Months    uint32                  `json:"months"`
	Fees      []feeView               `json:"fees,omitempty"`
	Included  map[string]cmdenv.Count `json:"included,omitempty"`
	Unlimited []string                `json:"unlimited,omitempty"`
	Book      string                  `json:"book,omitempty" table:"-"`
	Since     cmdenv.Count            `json:"since_index"`
	Read      *cmdenv.ReadView        `json:"read,omitempty" table:"-"`
}

func (v planRow) QuietID() string { return v.Name }

// feeView is a fee, in the currency's smallest unit.
type feeView struct {
	Name    string       `json:"name"`
	Amount  cmdenv.Count `json:"amount"`
	Once    bool         `json:"once,omitempty"`
	Arrears bool         `json:"arrears,omitempty"`
}

func planOf(p *cretov1.Plan) planRow {
	v := planRow{
		Name: p.GetName(), Version: p.GetVersion(), Currency: p.GetCurrency(), Months: p.GetMonths(), Book: cmdenv.HashOf(p.GetBook()), Since: cmdenv.Count(p.GetSinceIndex()),
		Fees: cmdenv.Map(p.GetFees(), func(f *cretov1.Fee) feeView {
			return feeView{f.GetName(), cmdenv.Count(f.GetAmount()), f.GetOnce(), f.GetArrears()}
		}),
	}
	v.Unlimited = p.GetUnlimited()
	for _, q := range p.GetIncluded() {
		if slices.Contains(v.Unlimited, q.GetMeter()) {
			continue
		}
		if v.Included == nil {
			v.Included = make(map[string]cmdenv.Count)
		}
		v.Included[q.GetMeter()] = cmdenv.Count(q.GetN())
	}
	return v
}

// NewPlanCmd returns the "plan" command group.
func NewPlanCmd(env *cmdenv.Env) *cobra.Command {
	var limit uint32
	lst := &cobra.Command{
		Use: "list", Short: "List plans", Args: cmdenv.NoArgs, Example: "  creto plan list",
		RunE: func(c *cobra.Command, _ []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				rpc := cretov1.NewCustomerServiceClient(cl)
				return cmdenv.PrintPages(env, limit, func(size uint32, cursor string) ([]planRow, string, error) {
					r, err := rpc.ListPlans(ctx, &cretov1.ListPlansRequest{Tenant: tenant, PageSize: size, Cursor: cursor})
					if err != nil {
						return nil, "", err
					}
					return cmdenv.Map(r.GetPlans(), planOf), r.GetNextCursor(), nil
				})
			})
		},
	}
	lst.Flags().Uint32Var(&limit, "limit", 0, "maximum number of rows (default: all)")
	var at string
	show := &cobra.Command{
		Use: "show NAME", Short: "Show a plan's current or earlier version", Args: cmdenv.ExactArgs("NAME"), Example: "  creto plan show pro\n  creto plan show pro --at 1200",
		RunE: func(c *cobra.Command, args []string) error {
			req := &cretov1.GetPlanRequest{Name: args[0]}
			var err error
			if req.Index, err = cmdenv.ParseAt(at); err != nil {
				return err
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				req.Tenant = tenant
				r, err := cretov1.NewCustomerServiceClient(cl).GetPlan(ctx, req)
				if err != nil {
					return err
				}
				v := planOf(r.GetPlan())
				v.Read = cmdenv.ReadOf(r.GetRead())
				env.SayRead(r.GetRead())
				return env.PrintObject(v)
			})
		},
	}
	show.Flags().StringVar(&at, "at", "", "show the state at this leaf index (default: latest)")
	return cmdenv.Group("plan", "Manage subscription plans", "", newPlanSetCmd(env), lst, show)
}

func newPlanSetCmd(env *cmdenv.Env) *cobra.Command {
	var b kind.PlanBody
	var fees, included []string
	var edit cmdenv.Edit
	var book string
	c := &cobra.Command{
		Use: "set NAME", Short: "Create or update a plan",
		Long: `Create a plan or a new version of one. Subscriptions keep their version until you change them.
The new version keeps the settings, fees and included usage that you neither give nor --remove.

A fee is NAME=AMOUNT in the plan's currency (49.00 or 49). Add :once for a one-time fee, or :arrears
to bill it at the end of the period.

Included usage is in the meter's unit, so define the meter first. It is prorated for partial
periods. METER=unlimited includes all of a meter's usage. "creto plan show" prints the stored
integers: minor units such as cents, and quantities at the meter's scale.

Signed by the tenant's authority or a tenant admin (--as), or under a delegation that allows
plan.set on the root account.`,
		Example: "  creto plan set pro --currency EUR --fee base=49.00 --fee setup=100:once --included tool_calls=1000 --book prices.yaml\n" +
			"  creto plan set pro --fee base=59.00 --remove fee=setup",
		Args: cmdenv.ExactArgs("NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			b.Name = args[0]
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				tenant := w.Tenant()
				r, err := cretov1.NewCustomerServiceClient(w.Client).GetPlan(ctx, &cretov1.GetPlanRequest{Tenant: tenant[:], Name: b.Name})
				if err != nil && status.Code(err) != codes.NotFound {
					return err
				}
				old := r.GetPlan()
				cmdenv.Keep(&edit, "currency", &b.Currency, old.GetCurrency())
				for _, f := range fees {
					fee, err := parseFee(f, b.Currency)
					if err != nil {
						return err
					}
					b.Fees = append(b.Fees, fee)
				}
				if b.Included, err = parseIncluded(ctx, env, w, included); err != nil {
					return err
				}
				if book != "" {
					if b.Book, err = resolveBook(ctx, env, w, book); err != nil {
						return err
					}
				}
				if err := keepPlan(&edit, &b, old); err != nil {
					return err
				}
				body, err := b.Encode()
				if err != nil {
					return exit.UsageError(err)
				}
				res, err := w.Do(ctx, kind.PlanSet, body, creto.WithAccount(tenant))
				if err != nil {
					return err
				}
				return env.PrintObject(signing.SubmittedOf(res))
			})
		},
	}
	f := c.Flags()
	f.StringVar(&b.Currency, "currency", "", "currency of the fees, such as EUR or USD")
	f.Uint8Var(&b.Months, "months", 1, "length of a billing period in months")
	f.StringArrayVar(&fees, "fee", nil, "fee as NAME=AMOUNT[:once][:arrears], such as base=49.00 (repeatable)")
	f.StringArrayVar(&included, "included", nil, "usage included per period as METER=N, in the meter's unit, or METER=unlimited (repeatable)")
	f.StringVar(&book, "book", "", "price book: a file, a SHA-256, or a book ID, which selects the version now in force")
	edit.AddFlag(c, "fee=NAME", "included=METER", "book")
	return c
}

// keepPlan makes b the version after old, with what the command line omits. old can be nil.
func keepPlan(edit *cmdenv.Edit, b *kind.PlanBody, old *cretov1.Plan) error {
	b.Version = old.GetVersion() + 1
	var book nhi.Digest
	copy(book[:], old.GetBook())
	cmdenv.Keep(edit, "book", &b.Book, book)
	cmdenv.Keep(edit, "months", &b.Months, cmp.Or(uint8(old.GetMonths()), b.Months))
	fees := cmdenv.Map(old.GetFees(), func(f *cretov1.Fee) kind.Fee {
		return kind.Fee{Name: f.GetName(), Amount: f.GetAmount(), Once: f.GetOnce(), Arrears: f.GetArrears()}
	})
	included := cmdenv.Map(old.GetIncluded(), func(q *cretov1.Quantity) kind.Included {
		return kind.Included{Meter: q.GetMeter(), Amount: q.GetN(), Unlimited: slices.Contains(old.GetUnlimited(), q.GetMeter())}
	})
	givenFees := len(b.Fees)
	if err := cmp.Or(
		cmdenv.KeepItems(edit, "fee", &b.Fees, fees, func(f kind.Fee) string { return f.Name }),
		cmdenv.KeepItems(edit, "included", &b.Included, included, func(i kind.Included) string { return i.Meter }),
	); err != nil {
		return err
	}
	slices.SortFunc(b.Included, func(x, y kind.Included) int { return cmp.Compare(x.Meter, y.Meter) })
	if len(b.Fees) > givenFees && b.Currency != old.GetCurrency() {
		return exit.UsageError(fmt.Errorf("the fee %s is in %s, not in %s", b.Fees[0].Name, old.GetCurrency(), b.Currency), "give each fee in the new currency, or remove it with --remove fee=NAME")
	}
	return nil
}

// parseIncluded reads METER=N in the meters' units, and says what it has understood.
func parseIncluded(ctx context.Context, env *cmdenv.Env, w *signing.Actor, list []string) (out []kind.Included, err error) {
	tenant := w.Tenant()
	for _, text := range list {
		name, number, _ := strings.Cut(text, "=")
		if strings.EqualFold(number, invoice.Unlimited) && kind.CheckMeter(name) == nil {
			out = append(out, kind.Included{Meter: name, Amount: kind.UnlimitedAmount, Unlimited: true})
			continue
		}
		units, err := price.Parse(number)
		if err != nil || kind.CheckMeter(name) != nil {
			return nil, exit.UsageError(fmt.Errorf("--included %q is not METER=N or METER=unlimited", text))
		}
		r, err := cretov1.NewCatalogServiceClient(w.Client).GetMeter(ctx, &cretov1.GetMeterRequest{Tenant: tenant[:], Name: name})
		if err != nil && !creto.NotFound(err) {
			return nil, err
		}
		m := r.GetMeter()
		one, err := price.Parse(fmt.Sprint("1e", m.GetScale()))
		if err != nil {
			return nil, fmt.Errorf("read scale of %s: %w", name, err)
		}
		n, err := strconv.ParseUint(units.Mul(one).String(), 10, 63)
		if err != nil {
			return nil, exit.UsageError(fmt.Errorf("--included %q is not a valid quantity: the meter has %d decimal places", text, m.GetScale()), "`creto meter list` shows each meter's scale")
		}
		env.Infof("included %s: %s %s, stored as %d at scale %d; set the plan again if the scale changes", name, units, cmp.Or(m.GetUnit(), "units"), n, m.GetScale())
		out = append(out, kind.Included{Meter: name, Amount: n})
	}
	return out, nil
}

func parseFee(s, currency string) (kind.Fee, error) {
	name, rest, ok := strings.Cut(s, "=")
	words := strings.Split(rest, ":")
	n, err := invoicing.ParseMoney(words[0], currency)
	fee := kind.Fee{Name: name, Amount: n}
	for _, w := range words[1:] {
		switch w {
		case "once":
			fee.Once = true
		case "arrears":
			fee.Arrears = true
		default:
			ok = false
		}
	}
	if !ok {
		return fee, exit.UsageError(fmt.Errorf("--fee %q is not NAME=AMOUNT[:once][:arrears]", s))
	}
	if err != nil {
		return fee, exit.UsageError(fmt.Errorf("--fee %q: %w", s, err), "write the amount in the plan's currency, such as base=49.00")
	}
	return fee, nil
}

type subscriptionView struct {
	ID          string         `json:"id"`
	Customer    string         `json:"customer" table:"customer"`
	Account     string         `json:"account" table:"account"`
	Plan        string         `json:"plan"`
	PlanIndex   cmdenv.Count   `json:"plan_index" table:"-"`
	External    string         `json:"external_digest,omitempty" table:"-"`
	Standing    string         `json:"standing"`
	Anchor      uint32         `json:"anchor" table:"-"`
	Start       cmdenv.Instant `json:"start" table:"-"`
	TrialEnd    cmdenv.Instant `json:"trial_end,omitzero" table:"-"`
	PeriodStart cmdenv.Instant `json:"period_start"`
	PeriodEnd   cmdenv.Instant `json:"period_end"`
	Since       cmdenv.Count   `json:"since_index" table:"-"`
	Next        cmdenv.Count   `json:"next_index,omitempty"`
	NextFrom    cmdenv.Instant `json:"next_from,omitzero"`
}

func (v subscriptionView) QuietID() string { return v.ID }

func subscriptionOf(p *cretov1.Subscription) subscriptionView {
	return subscriptionView{
		ID: cmdenv.IDOf(p.GetId()), Customer: cmdenv.IDOf(p.GetCustomer()), Account: cmdenv.IDOf(p.GetAccount()), Plan: p.GetPlan(), PlanIndex: cmdenv.Count(p.GetPlanIndex()),
		External: cmdenv.HashOf(p.GetExternalId()), Standing: p.GetStanding(), Anchor: p.GetAnchor(), Start: cmdenv.InstantNs(p.GetStartNs()), TrialEnd: cmdenv.InstantNs(p.GetTrialEndNs()),
		PeriodStart: cmdenv.InstantNs(p.GetPeriodStartNs()), PeriodEnd: cmdenv.InstantNs(p.GetPeriodEndNs()), Since: cmdenv.Count(p.GetSinceIndex()),
		Next: cmdenv.Count(p.GetNextIndex()), NextFrom: cmdenv.InstantNs(p.GetNextFromNs()),
	}
}

type subscribed struct {
	ID    string       `json:"id"`
	Index cmdenv.Count `json:"index"`
}

func (v subscribed) QuietID() string { return v.ID }

// NewSubscriptionCmd returns the "subscription" command group.
func NewSubscriptionCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("subscription", "Manage subscriptions",
		`A subscription puts a customer on a plan and is tied to one account. Usage is recorded whether the
subscription is active, paused or canceled. Commands take a subscription's ID or its external ID.`,
		newSubscriptionCreateCmd(env), newSubscriptionChangeCmd(env), newSubscriptionListCmd(env),
		newStandingCmd(env, "pause", "Pause a subscription's fees", kind.SubscriptionPause),
		newStandingCmd(env, "resume", "Resume fees and discard any scheduled change", kind.SubscriptionResume),
		newStandingCmd(env, "cancel", "Cancel a subscription", kind.SubscriptionCancel))
}

// changeFlag is --when.
func changeFlag(c *cobra.Command, to *string, preset kind.Change) {
	const rest = "prorated (now, with daily proration) or next (at the end of the period or the trial)"
	if preset == kind.ChangeProrated { // a paused day is never charged
		c.Flags().StringVar(to, "when", preset.String(), "when to apply the change: "+rest)
		cmdenv.OneOf(c, "when", "prorated", "next")
		return
	}
	c.Flags().StringVar(to, "when", preset.String(), "when to apply the change: now, "+rest)
	cmdenv.OneOf(c, "when", "now", "prorated", "next")
}

func parseChange(s string) (kind.Change, error) {
	c, ok := kind.ParseChange(s)
	if !ok {
		return 0, exit.UsageError(fmt.Errorf("--when %q is not now, prorated or next", s))
	}
	return c, nil
}

func newSubscriptionCreateCmd(env *cmdenv.Env) *cobra.Command {
	var b kind.SubscriptionBody
	var at, start, trial, external string
	c := &cobra.Command{
		Use: "create CUSTOMER PLAN", Short: "Subscribe a customer to a plan",
		Long: `Subscribe a customer to a plan. Usage is charged to the customer's account, or to the descendant
named by --at. Each subscription needs its own account.

Signed by the tenant's authority or a tenant admin (--as), or under a delegation that allows
subscription.set on the root account.`,
		Example: "  creto subscription create Acme pro --external-id sub_42 --anchor 1",
		Args:    cmdenv.ExactArgs("CUSTOMER", "PLAN"),
		RunE: func(c *cobra.Command, args []string) error {
			var err error
			if b.Customer, err = resolveCustomer(c.Context(), env, args[0]); err != nil {
				return err
			}
			if at != "" {
				if b.Account, err = env.ResolveAccount(c.Context(), at); err != nil {
					return err
				}
			}
			if err := setCustomerDates(c.Context(), env, b.Customer, &start, &trial); err != nil {
				return err
			}
			for _, t := range []struct {
				flag, text string
				to         *int64
			}{{"--start", start, &b.Start}, {"--trial-end", trial, &b.TrialEnd}} {
				if t.text != "" {
					when, err := cmdenv.ParseTime(t.flag, t.text, time.Now())
					if err != nil {
						return err
					}
					*t.to = when.UnixNano()
				}
			}
			if b.ID, err = cmdenv.NewID(); err != nil {
				return err
			}
			b.Plan, b.Change = args[1], kind.ChangeNow
			if err := b.Check(); err != nil {
				return exit.UsageError(err)
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				p := names.Personal{}
				if external != "" {
					b.External, p.ExternalIDs = kind.External(w.Tenant(), kind.ExternalSubscription, external), []string{external}
				}
				return subscribe(ctx, env, w, &b, p.Addendum())
			})
		},
	}
	f := c.Flags()
	f.StringVar(&at, "at", "", "account to charge; must be under the customer's account")
	f.StringVar(&external, "external-id", "", "the subscription's ID in Lago events; a CloudEvent's subject names a customer instead")
	f.Uint8Var(&b.Anchor, "anchor", 0, "day of the month on which periods begin (default: the start day)")
	f.StringVar(&start, "start", "", "start time, or a date in the customer's time zone (default: now)")
	f.StringVar(&trial, "trial-end", "", "end of the free trial: a time, or a date in the customer's time zone")
	return c
}

func subscribe(ctx context.Context, env *cmdenv.Env, w *signing.Actor, b *kind.SubscriptionBody, opts []creto.EventOption) error {
	body, err := b.Encode()
	if err != nil {
		return exit.UsageError(err)
	}
	r, err := w.Do(ctx, kind.SubscriptionSet, body, append(opts, creto.WithAccount(w.Tenant()))...)
	if err != nil {
		return err
	}
	return env.PrintObject(subscribed{b.ID.String(), cmdenv.Count(r.Index)})
}

func newSubscriptionChangeCmd(env *cmdenv.Env) *cobra.Command {
	var when string
	c := &cobra.Command{
		Use: "change SUBSCRIPTION PLAN", Short: "Move a subscription to another plan or to the latest version",
		Example: "  creto subscription change SUBSCRIPTION max --when next", Args: cmdenv.ExactArgs("SUBSCRIPTION", "PLAN"),
		RunE: func(c *cobra.Command, args []string) error {
			b := kind.SubscriptionBody{Plan: args[1]}
			var err error
			if b.ID, err = resolveSubscription(c.Context(), env, args[0]); err != nil {
				return err
			}
			if b.Change, err = parseChange(when); err != nil {
				return err
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error { return subscribe(ctx, env, w, &b, nil) })
		},
	}
	changeFlag(c, &when, kind.ChangeNext)
	return c
}

func newStandingCmd(env *cmdenv.Env, verb, short, event string) *cobra.Command {
	var when string
	c := &cobra.Command{
		Use: verb + " SUBSCRIPTION", Short: short, Example: "  creto subscription " + verb + " SUBSCRIPTION", Args: cmdenv.ExactArgs("SUBSCRIPTION"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := resolveSubscription(c.Context(), env, args[0])
			if err != nil {
				return err
			}
			change, err := parseChange(when)
			if err != nil {
				return err
			}
			if change == kind.ChangeNow && event != kind.SubscriptionCancel {
				return exit.UsageError(fmt.Errorf("--when now is not available for %s, which always prorates", verb), "leave out --when")
			}
			body, err := kind.StandingBody{Subscription: id, Change: change}.Encode()
			if err != nil {
				return exit.UsageError(err)
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				r, err := w.Do(ctx, event, body, creto.WithAccount(w.Tenant()))
				if err != nil {
					return err
				}
				return env.PrintObject(signing.SubmittedOf(r))
			})
		},
	}
	preset := kind.ChangeProrated
	if event == kind.SubscriptionCancel {
		preset = kind.ChangeNext
	}
	changeFlag(c, &when, preset)
	return c
}

func newSubscriptionListCmd(env *cmdenv.Env) *cobra.Command {
	var limit uint32
	var customer string
	c := &cobra.Command{
		Use: "list", Short: "List subscriptions and scheduled changes", Args: cmdenv.NoArgs, Example: "  creto subscription list --customer Acme",
		RunE: func(c *cobra.Command, _ []string) error {
			var of []byte
			if customer != "" {
				id, err := resolveCustomer(c.Context(), env, customer)
				if err != nil {
					return err
				}
				of = id[:]
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				rpc := cretov1.NewCustomerServiceClient(cl)
				return cmdenv.PrintPages(env, limit, func(size uint32, cursor string) ([]subscriptionView, string, error) {
					r, err := rpc.ListSubscriptions(ctx, &cretov1.ListSubscriptionsRequest{Tenant: tenant, Customer: of, PageSize: size, Cursor: cursor})
					if err != nil {
						return nil, "", err
					}
					return cmdenv.Map(r.GetSubscriptions(), subscriptionOf), r.GetNextCursor(), nil
				})
			})
		},
	}
	c.Flags().StringVar(&customer, "customer", "", "filter by customer name or ID")
	c.Flags().Uint32Var(&limit, "limit", 0, "maximum number of rows (default: all)")
	return c
}
