package billing

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/internal/invoicing"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type planRow struct {
	Name     string                  `json:"name"`
	Version  uint32                  `json:"version"`
	Currency string                  `json:"currency"`
	Months   uint32                  `json:"months"`
	Fees     []feeView               `json:"fees,omitempty"`
	Included map[string]cmdenv.Count `json:"included,omitempty"`
	Book     string                  `json:"book,omitempty" table:"-"`
	Since    cmdenv.Count            `json:"since_index"`
	Read     *cmdenv.ReadView        `json:"read,omitempty" table:"-"`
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
	for _, q := range p.GetIncluded() {
		if v.Included == nil {
			v.Included = make(map[string]cmdenv.Count)
		}
		v.Included[q.GetMeter()] = cmdenv.Count(q.GetN())
	}
	return v
}

func NewPlanCmd(env *cmdenv.Env) *cobra.Command {
	var limit uint32
	lst := &cobra.Command{
		Use: "list", Short: "List the plans", Args: cmdenv.NoArgs, Example: "  creto plan list",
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
	lst.Flags().Uint32Var(&limit, "limit", 0, "at most this many (default: all)")
	var at string
	show := &cobra.Command{
		Use: "show NAME", Short: "Show a plan, now or as of a leaf", Args: cmdenv.ExactArgs("NAME"), Example: "  creto plan show pro\n  creto plan show pro --at 1200",
		RunE: func(c *cobra.Command, args []string) error {
			req := &cretov1.GetPlanRequest{Name: args[0]}
			if at != "" {
				i, err := cmdenv.ParseIndex("--at", at)
				if err != nil {
					return err
				}
				req.Index = &i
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
	show.Flags().StringVar(&at, "at", "", "as of the leaf of this index (default: now)")
	return cmdenv.Group("plan", "What subscriptions cost", "", newPlanSetCmd(env), lst, show)
}

func newPlanSetCmd(env *cmdenv.Env) *cobra.Command {
	var b kind.PlanBody
	var fees, included []string
	var book string
	c := &cobra.Command{
		Use: "set NAME", Short: "Say what a plan costs from now on",
		Long: `Say what a plan costs. Subscriptions keep the version that they were set with, until they are changed.

A fee is NAME=AMOUNT, in the currency (49.00 or 49), with :once if it is charged once and :arrears if at the end of a period.
What is included is in its meter's unit, so define the meter first; a part of a period includes its part. The ledger keeps, and creto plan show
prints, whole numbers: cents, and quantities at the meter's scale.

Signed by the tenant's authority (--as), or under a link that allows plan.set on the tenant's root account.`,
		Example: "  creto plan set pro --currency EUR --fee base=49.00 --fee setup=100:once --included tool_calls=1000",
		Args:    cmdenv.ExactArgs("NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			b.Name, b.Version = args[0], 1
			for _, f := range fees {
				fee, err := parseFee(f, b.Currency)
				if err != nil {
					return err
				}
				b.Fees = append(b.Fees, fee)
			}
			if book != "" {
				raw, err := hex.DecodeString(book)
				if err != nil || len(raw) != len(b.Book) {
					return cmdenv.UsageError(fmt.Errorf("--book %q is no SHA-256 in hexadecimal digits", book))
				}
				copy(b.Book[:], raw)
			}
			if err := b.Check(); err != nil {
				return cmdenv.UsageError(err)
			}
			return env.Act(c.Context(), cmdenv.ByAuthority, func(ctx context.Context, w *cmdenv.Actor) error {
				tenant := w.Tenant()
				r, err := cretov1.NewCustomerServiceClient(w.Client).GetPlan(ctx, &cretov1.GetPlanRequest{Tenant: tenant[:], Name: b.Name})
				if err != nil && status.Code(err) != codes.NotFound {
					return err
				}
				if b.Included, err = parseIncluded(ctx, env, w, included); err != nil {
					return err
				}
				b.Version = r.GetPlan().GetVersion() + 1
				body, err := b.Encode()
				if err != nil {
					return cmdenv.UsageError(err)
				}
				res, err := w.Do(ctx, kind.PlanSet, body, creto.WithAccount(tenant))
				if err != nil {
					return err
				}
				return env.PrintObject(cmdenv.SubmittedOf(res))
			})
		},
	}
	f := c.Flags()
	f.StringVar(&b.Currency, "currency", "", "of the fees: EUR, USD, …")
	f.Uint8Var(&b.Months, "months", 1, "length of a billing period")
	f.StringArrayVar(&fees, "fee", nil, "NAME=AMOUNT[:once][:arrears], such as base=49.00; repeat it")
	f.StringArrayVar(&included, "included", nil, "METER=N that a period's price includes, in the meter's unit; repeat it")
	f.StringVar(&book, "book", "", "SHA-256 of its price book")
	return c
}

// parseIncluded reads METER=N in the meters' units, and says what it has understood.
func parseIncluded(ctx context.Context, env *cmdenv.Env, w *cmdenv.Actor, list []string) (out []kind.Included, err error) {
	tenant := w.Tenant()
	for _, text := range list {
		name, number, _ := strings.Cut(text, "=")
		units, err := price.Parse(number)
		if err != nil || kind.CheckMeter(name) != nil {
			return nil, cmdenv.UsageError(fmt.Errorf("--included %q is not METER=N", text))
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
			return nil, cmdenv.UsageError(fmt.Errorf("--included %q is no quantity of this meter, which has %d decimal places", text, m.GetScale()), "see: creto meter list")
		}
		env.Infof("included of %s: %s %s, kept as %d at scale %d; if that scale changes, set the plan again", name, units, cmp.Or(m.GetUnit(), "units"), n, m.GetScale())
		out = append(out, kind.Included{Meter: name, Amount: n})
	}
	slices.SortFunc(out, func(x, y kind.Included) int { return cmp.Compare(x.Meter, y.Meter) })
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
		return fee, cmdenv.UsageError(fmt.Errorf("--fee %q is not NAME=AMOUNT[:once][:arrears]", s))
	}
	if err != nil {
		return fee, cmdenv.UsageError(fmt.Errorf("--fee %q: %w", s, err), "an amount is in the plan's currency: base=49.00")
	}
	return fee, nil
}

type subscriptionView struct {
	ID          string         `json:"id"`
	Customer    string         `json:"customer"`
	Account     string         `json:"account"`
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

func NewSubscriptionCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("subscription", "Which customer has which plan",
		"A subscription is charged at one account. Its usage is recorded whether it is active, paused or canceled.",
		newSubscriptionCreateCmd(env), newSubscriptionChangeCmd(env), newSubscriptionListCmd(env),
		newStandingCmd(env, "pause", "Charge no fees until it is resumed", kind.SubscriptionPause),
		newStandingCmd(env, "resume", "Charge fees again, and drop a change that is to come", kind.SubscriptionResume),
		newStandingCmd(env, "cancel", "End a subscription", kind.SubscriptionCancel))
}

// changeFlag is --when.
func changeFlag(c *cobra.Command, to *string, preset kind.Change) {
	c.Flags().StringVar(to, "when", preset.String(), "now, prorated (now, by the day), or next (when the period ends)")
	cmdenv.OneOf(c, "when", "now", "prorated", "next")
}

func parseChange(s string) (kind.Change, error) {
	c, ok := kind.ParseChange(s)
	if !ok {
		return 0, cmdenv.UsageError(fmt.Errorf("--when %q is not now, prorated or next", s))
	}
	return c, nil
}

func newSubscriptionCreateCmd(env *cmdenv.Env) *cobra.Command {
	var b kind.SubscriptionBody
	var at, start, trial, external string
	c := &cobra.Command{
		Use: "create CUSTOMER PLAN", Short: "Let a customer have a plan",
		Long: `Let a customer have a plan. Its usage is charged at the customer's account, or with --at at one below it; two subscriptions need two accounts.

Signed by the tenant's authority (--as), or under a link that allows subscription.set on the tenant's root account.`,
		Example: "  creto subscription create CUSTOMER pro --external-id sub_42 --anchor 1",
		Args:    cmdenv.ExactArgs("CUSTOMER", "PLAN"),
		RunE: func(c *cobra.Command, args []string) error {
			var err error
			if b.Customer, err = cmdenv.ParseID("customer", args[0]); err != nil {
				return err
			}
			if at != "" {
				if b.Account, err = cmdenv.ParseID("--at", at); err != nil {
					return err
				}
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
				return cmdenv.UsageError(err)
			}
			return env.Act(c.Context(), cmdenv.ByAuthority, func(ctx context.Context, w *cmdenv.Actor) error {
				p := cmdenv.Personal{}
				if external != "" {
					b.External, p.ExternalIDs = kind.External(w.Tenant(), kind.ExternalSubscription, external), []string{external}
				}
				return subscribe(ctx, env, w, &b, p.Addendum())
			})
		},
	}
	f := c.Flags()
	f.StringVar(&at, "at", "", "account below the customer's where its usage is charged")
	f.StringVar(&external, "external-id", "", "id by which another system knows it")
	f.Uint8Var(&b.Anchor, "anchor", 0, "day of the month on which periods begin (default: the start's)")
	f.StringVar(&start, "start", "", "when it begins (default: now)")
	f.StringVar(&trial, "trial-end", "", "when the trial ends, before which nothing is charged")
	return c
}

func subscribe(ctx context.Context, env *cmdenv.Env, w *cmdenv.Actor, b *kind.SubscriptionBody, opts []creto.EventOption) error {
	body, err := b.Encode()
	if err != nil {
		return cmdenv.UsageError(err)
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
		Use: "change SUBSCRIPTION PLAN", Short: "Change a subscription's plan, or take the plan's newest version",
		Example: "  creto subscription change SUBSCRIPTION max --when next", Args: cmdenv.ExactArgs("SUBSCRIPTION", "PLAN"),
		RunE: func(c *cobra.Command, args []string) error {
			b := kind.SubscriptionBody{Plan: args[1]}
			var err error
			if b.ID, err = cmdenv.ParseID("subscription", args[0]); err != nil {
				return err
			}
			if b.Change, err = parseChange(when); err != nil {
				return err
			}
			return env.Act(c.Context(), cmdenv.ByAuthority, func(ctx context.Context, w *cmdenv.Actor) error { return subscribe(ctx, env, w, &b, nil) })
		},
	}
	changeFlag(c, &when, kind.ChangeNext)
	return c
}

func newStandingCmd(env *cmdenv.Env, verb, short, event string) *cobra.Command {
	var when string
	c := &cobra.Command{
		Use: verb + " SUBSCRIPTION", Short: short, Example: "  creto subscription " + verb + " SUBSCRIPTION --when now", Args: cmdenv.ExactArgs("SUBSCRIPTION"),
		RunE: func(c *cobra.Command, args []string) error {
			id, err := cmdenv.ParseID("subscription", args[0])
			if err != nil {
				return err
			}
			change, err := parseChange(when)
			if err != nil {
				return err
			}
			body, err := kind.StandingBody{Subscription: id, Change: change}.Encode()
			if err != nil {
				return cmdenv.UsageError(err)
			}
			return env.Act(c.Context(), cmdenv.ByAuthority, func(ctx context.Context, w *cmdenv.Actor) error {
				r, err := w.Do(ctx, event, body, creto.WithAccount(w.Tenant()))
				if err != nil {
					return err
				}
				return env.PrintObject(cmdenv.SubmittedOf(r))
			})
		},
	}
	preset := kind.ChangeNow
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
		Use: "list", Short: "List subscriptions, and what is to change", Args: cmdenv.NoArgs, Example: "  creto subscription list --customer CUSTOMER",
		RunE: func(c *cobra.Command, _ []string) error {
			var of []byte
			if customer != "" {
				id, err := cmdenv.ParseID("--customer", customer)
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
	c.Flags().StringVar(&customer, "customer", "", "only this customer's")
	c.Flags().Uint32Var(&limit, "limit", 0, "at most this many (default: all)")
	return c
}
