package billing

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// NewStripeCmd returns the "stripe" command group.
func NewStripeCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("stripe", "Bill usage through Stripe",
		`Creto sends each linked customer's usage to Stripe Billing Meters once, and turns Stripe
entitlements into quotas. API keys are stored in the node configuration, never in the log. See
docs/guides/stripe.md for setup.`,
		newStripeSetCmd(env), newStripeShowCmd(env), newStripeLinkCmd(env), newStripeUnlinkCmd(env), newStripeCustomersCmd(env), newStripeSentCmd(env), newStripeCancelCmd(env),
		newStripeProblemsCmd(env), newStripeResolveCmd(env))
}

type stripeBody interface{ Encode() ([]byte, error) }

// stripeDo signs one event for each body, in order, and stops at the first failure.
func stripeDo(ctx context.Context, env *cmdenv.Env, name string, bodies ...stripeBody) (err error) {
	encoded := make([][]byte, len(bodies))
	for i, b := range bodies {
		if encoded[i], err = b.Encode(); err != nil {
			return exit.UsageError(err)
		}
	}
	return signing.Act(ctx, env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
		for i, body := range encoded {
			r, err := w.Do(ctx, name, body, creto.WithAccount(w.Tenant()))
			if err != nil && len(encoded) > 1 {
				err = fmt.Errorf("argument %d of %d: %w", i+1, len(encoded), err)
			}
			if err != nil {
				return err
			}
			if err := env.PrintObject(signing.SubmittedOf(r)); err != nil {
				return err
			}
		}
		return nil
	})
}

func newStripeSetCmd(env *cmdenv.Env) *cobra.Command {
	var meters, features []string
	var edit cmdenv.Edit
	c := &cobra.Command{
		Use: "set", Short: "Map meters and entitlements to Stripe",
		Long: `Configure the Stripe integration. --meter METER=EVENT sends a meter's usage to the Stripe Billing
Meter with that event name, which must be a raw meter that aggregates by sum. METER must be a sum or
a count, neither recurring nor with negative amounts. While it is mapped, it cannot be redefined in
a way that changes its value.

--feature KEY=METER/PERIOD/LIMIT sets a quota for customers entitled to the feature with that lookup
key. LIMIT is a number or "unlimited". If several features cover one meter and period, the highest
limit applies. A customer with none of them gets a limit of zero.

Other meters and features stay until you pass --remove. Removing a feature leaves the quotas that it set.

Signed by the tenant's authority or a tenant admin (--as), or under a delegation that allows
stripe.set on the root account.`,
		Example: "  creto stripe set --meter llm_tokens_input=input_tokens --feature pro=llm_tokens_input/month/5000000\n" +
			"  creto stripe set --meter prompt_tokens=input_tokens --remove meter=llm_tokens_input",
		Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			var b kind.StripeSetBody
			for _, m := range meters {
				meter, event, ok := strings.Cut(m, "=")
				if !ok {
					return exit.UsageError(fmt.Errorf("--meter %q is not METER=EVENT", m))
				}
				b.Meters = append(b.Meters, kind.StripeMeter{Meter: meter, Event: event})
			}
			for _, s := range features {
				f, err := parseFeature(c.Context(), env, s)
				if err != nil {
					return err
				}
				b.Features = append(b.Features, f)
			}
			if err := signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				body, err := keepStripeMapping(ctx, w, &edit, b)
				if err != nil {
					return err
				}
				r, err := w.Do(ctx, kind.StripeSet, body, creto.WithAccount(w.Tenant()))
				if err != nil {
					return err
				}
				return env.PrintObject(signing.SubmittedOf(r))
			}); err != nil {
				return err
			}
			warnStripeMeters(c.Context(), env, &b)
			return nil
		},
	}
	c.Flags().StringArrayVar(&meters, "meter", nil, "meter to send, as METER=EVENT (repeatable)")
	c.Flags().StringArrayVar(&features, "feature", nil, "quota for a Stripe feature, as KEY=METER/PERIOD/LIMIT (repeatable)")
	edit.AddFlag(c, "meter=METER", "feature=KEY")
	return c
}

// keepStripeMapping returns the body with the given meters and features, and the stored ones that stay.
func keepStripeMapping(ctx context.Context, w *signing.Actor, edit *cmdenv.Edit, b kind.StripeSetBody) ([]byte, error) {
	tenant := w.Tenant()
	r, err := cretov1.NewStripeServiceClient(w.Client).GetStripe(ctx, &cretov1.GetStripeRequest{Tenant: tenant[:]})
	if err != nil {
		return nil, fmt.Errorf("read the current mapping: %w", err)
	}
	given := b.Meters
	meters := cmdenv.Map(r.GetMeters(), func(m *cretov1.StripeMeter) kind.StripeMeter {
		return kind.StripeMeter{Meter: m.GetMeter(), Event: m.GetEventName()}
	})
	features := cmdenv.Map(r.GetFeatures(), func(f *cretov1.StripeFeature) kind.StripeFeature {
		period, _, _ := kind.ParseSpan(f.GetPeriod()) // Encode refuses an unknown one
		return kind.StripeFeature{Key: f.GetLookupKey(), Meter: f.GetMeter(), Period: period, Limit: f.GetLimit()}
	})
	if err := cmp.Or(
		cmdenv.KeepItems(edit, "meter", &b.Meters, meters, func(m kind.StripeMeter) string { return m.Meter }),
		cmdenv.KeepItems(edit, "feature", &b.Features, features, func(f kind.StripeFeature) string { return f.Key + "=" + f.Meter + "/" + f.Period.String() }),
	); err != nil {
		return nil, err
	}
	// A meter that was meant to replace another would bill the same usage twice.
	for _, m := range given {
		for _, other := range b.Meters {
			if other.Event == m.Event && !slices.Contains(meters, m) && !slices.Contains(given, other) {
				return nil, exit.UsageError(fmt.Errorf("meter %s is already sent as %s", other.Meter, m.Event),
					"to replace it, add --remove meter="+other.Meter, fmt.Sprintf("to send both, add --meter %s=%s", other.Meter, m.Event))
			}
		}
	}
	b.Sort()
	body, err := b.Encode()
	if err != nil {
		return nil, exit.UsageError(err)
	}
	return body, nil
}

// warnStripeMeters warns about sent meters that probably do not do what the mapping intends. A caller
// who cannot read the catalog gets no warnings.
func warnStripeMeters(ctx context.Context, env *cmdenv.Env, b *kind.StripeSetBody) {
	names := cmdenv.Map(b.Meters, func(m kind.StripeMeter) string { return m.Meter })
	slices.Sort(names)
	_ = env.TenantCall(ctx, func(ctx context.Context, cl *creto.Client, tenant []byte) error {
		for _, name := range slices.Compact(names) {
			r, err := cretov1.NewCatalogServiceClient(cl).GetMeter(ctx, &cretov1.GetMeterRequest{Tenant: tenant, Name: name})
			if status.Code(err) == codes.NotFound {
				env.Infof("warning: meter %s is not defined: only usage recorded under exactly this name is sent; check the name with `creto meter list`", name)
				continue
			}
			if err != nil {
				return err
			}
			m := r.GetMeter()
			switch a := m.GetAggregation(); {
			case a != kind.Sum.String() && a != kind.Count.String(): // clusters below level 3 accept the mapping
				env.Infof("warning: meter %s aggregates by %s, which Stripe cannot reproduce: its usage will not be sent", name, a)
			case m.GetScale() > 0:
				env.Infof("meter %s has %d decimal places: Stripe receives 1%s for each %s, so set the price accordingly",
					name, m.GetScale(), strings.Repeat("0", int(m.GetScale())), m.GetUnit())
			}
		}
		return nil
	})
}

func parseFeature(ctx context.Context, env *cmdenv.Env, s string) (f kind.StripeFeature, err error) {
	key, rest, _ := strings.Cut(s, "=")
	words := strings.Split(rest, "/")
	if len(words) != 3 {
		return f, exit.UsageError(fmt.Errorf("--feature %q is not KEY=METER/PERIOD/LIMIT", s))
	}
	f = kind.StripeFeature{Key: key, Meter: words[0], Limit: kind.MaxAmount}
	p, last, ok := kind.ParseSpan(words[1])
	if !ok || last != 0 {
		return f, exit.UsageError(fmt.Errorf("period %q of --feature is not hour, day, week, month or total", words[1]))
	}
	if f.Period = p; words[2] == "unlimited" {
		return f, nil
	}
	amount, err := limits.ParseAmount("limit", words[2])
	if err != nil {
		return f, exit.UsageError(err)
	}
	err = env.TenantCall(ctx, func(ctx context.Context, cl *creto.Client, tenant []byte) (err error) {
		f.Limit, err = limits.Resolve(ctx, cl, nhi.ID(tenant), f.Meter, amount, env.Settings.Warner(env.Err))
		return err
	})
	return f, err
}

type stripeView struct {
	Since    cmdenv.Count      `json:"since_index"`
	Meters   map[string]string `json:"meters,omitempty"`
	Features []featureView     `json:"features,omitempty"`
	Next     cmdenv.Count      `json:"next_index"`
	Batch    cmdenv.Count      `json:"batch_index,omitempty"`
	Begun    cmdenv.Instant    `json:"batch_time,omitzero"`
	Problems cmdenv.Count      `json:"problems"`
	Read     *cmdenv.ReadView  `json:"read,omitempty" table:"-"`
}

func (v stripeView) QuietID() string { return strconv.FormatUint(uint64(v.Since), 10) }

type featureView struct {
	Key    string       `json:"lookup_key"`
	Meter  string       `json:"meter"`
	Period string       `json:"period"`
	Limit  cmdenv.Count `json:"limit"`
}

func newStripeShowCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "show", Short: "Show the Stripe configuration and delivery progress",
		Long: `Show the Stripe configuration and delivery progress. Usage before next_index has been sent or is in
the current batch. A batch older than a few minutes means that Stripe is unreachable or rejects the
API key; check the leader's log.`,
		Example: "  creto stripe show\n  creto stripe show -o json", Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				r, err := cretov1.NewStripeServiceClient(cl).GetStripe(ctx, &cretov1.GetStripeRequest{Tenant: tenant})
				if err != nil {
					return err
				}
				v := stripeView{
					Since: cmdenv.Count(r.GetSinceIndex()), Next: cmdenv.Count(r.GetNextIndex()), Batch: cmdenv.Count(r.GetBatchIndex()), Begun: cmdenv.InstantNs(r.GetBatchTimeNs()),
					Problems: cmdenv.Count(r.GetProblems()), Read: cmdenv.ReadOf(r.GetRead()),
					Features: cmdenv.Map(r.GetFeatures(), func(f *cretov1.StripeFeature) featureView {
						return featureView{f.GetLookupKey(), f.GetMeter(), f.GetPeriod(), cmdenv.Count(f.GetLimit())}
					}),
				}
				for _, m := range r.GetMeters() {
					if v.Meters == nil {
						v.Meters = make(map[string]string)
					}
					v.Meters[m.GetMeter()] = m.GetEventName()
				}
				if v.Since == 0 {
					env.Infof("the tenant is not connected to Stripe; run `creto stripe set`")
				}
				env.SayRead(r.GetRead())
				return env.PrintObject(v)
			})
		},
	}
}

// linkKind returns the kind of event that changes a link.
func linkKind(paymentsOnly bool) string {
	if paymentsOnly {
		return kind.StripePayer
	}
	return kind.StripeCustomer
}

func newStripeLinkCmd(env *cmdenv.Env) *cobra.Command {
	var paymentsOnly bool
	c := &cobra.Command{
		Use: "link CUSTOMER STRIPE-ID", Short: "Link a customer to a Stripe customer",
		Long: `Link a customer to a Stripe customer. Usage from now on is billed through Stripe. Entitlements apply
once they have been fetched.

With --payments-only, the link only selects whom "creto invoice collect" charges, and a human with
the billing role can sign it. It sends no usage and sets no quotas. The two kinds of link are
independent: setting or removing one keeps the other.`,
		Args: cmdenv.ExactArgs("CUSTOMER", "STRIPE-ID"), Example: "  creto stripe link Acme cus_NffrFeUfNV2Hib",
		RunE: func(c *cobra.Command, args []string) error {
			id, err := resolveCustomer(c.Context(), env, args[0])
			if err != nil {
				return err
			}
			return stripeDo(c.Context(), env, linkKind(paymentsOnly), kind.StripeCustomerBody{Customer: id, Stripe: args[1]})
		},
	}
	c.Flags().BoolVar(&paymentsOnly, "payments-only", false, "use the link only to collect Creto's invoices")
	return c
}

func newStripeUnlinkCmd(env *cmdenv.Env) *cobra.Command {
	var paymentsOnly bool
	c := &cobra.Command{
		Use: "unlink CUSTOMER", Short: "Stop billing a customer through Stripe",
		Long: `Stop billing a customer through Stripe. Earlier usage is still sent, and quotas are unchanged.`,
		Args: cmdenv.ExactArgs("CUSTOMER"), Example: "  creto stripe unlink Acme",
		RunE: func(c *cobra.Command, args []string) error {
			id, err := resolveCustomer(c.Context(), env, args[0])
			if err != nil {
				return err
			}
			return stripeDo(c.Context(), env, linkKind(paymentsOnly), kind.StripeCustomerBody{Customer: id})
		},
	}
	c.Flags().BoolVar(&paymentsOnly, "payments-only", false, "remove the payments-only link instead")
	return c
}

type stripeCustomerView struct {
	Customer string   `json:"customer" table:"customer"`
	Stripe   string   `json:"stripe_id"`
	Features []string `json:"features,omitempty"`
	Waiting  bool     `json:"waiting,omitempty"`
	Problem  string   `json:"problem,omitempty"`
}

func (v stripeCustomerView) QuietID() string { return v.Customer }

func newStripeCustomersCmd(env *cmdenv.Env) *cobra.Command {
	var paymentsOnly bool
	var limit uint32
	c := &cobra.Command{
		Use: "customers", Short: "List linked customers and their entitlements", Args: cmdenv.NoArgs,
		Long: `List the customers linked to Stripe. Only features that are mapped to a quota are shown. "waiting"
means that the entitlements have not been fetched yet.`,
		Example: "  creto stripe customers",
		RunE: func(c *cobra.Command, _ []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				rpc := cretov1.NewStripeServiceClient(cl)
				return cmdenv.PrintPages(env, limit, func(size uint32, cursor string) ([]stripeCustomerView, string, error) {
					r, err := rpc.ListStripeCustomers(ctx, &cretov1.ListStripeCustomersRequest{Tenant: tenant, PaymentsOnly: paymentsOnly, PageSize: size, Cursor: cursor})
					return cmdenv.Map(r.GetCustomers(), func(c *cretov1.StripeCustomer) stripeCustomerView {
						return stripeCustomerView{cmdenv.IDOf(c.GetCustomer()), c.GetStripeId(), c.GetFeatures(), c.GetWaiting(), c.GetProblem()}
					}), r.GetNextCursor(), err
				})
			})
		},
	}
	c.Flags().Uint32Var(&limit, "limit", 0, "maximum number of rows (default: all)")
	c.Flags().BoolVar(&paymentsOnly, "payments-only", false, "list the payments-only links instead")
	return c
}

// lineView is a meter event for Stripe. What is taken back is below zero.
type lineView struct {
	Line     string         `json:"line,omitempty"` // INDEX.PLACE
	Customer string         `json:"customer,omitempty" table:"customer"`
	Stripe   string         `json:"stripe_id,omitempty"`
	Event    string         `json:"event_name,omitempty"`
	Value    int64          `json:"value"`
	Time     cmdenv.Instant `json:"time,omitzero"`
	Cancels  string         `json:"cancels,omitempty"`
}

func (v lineView) QuietID() string { return v.Line }

func placeOf(index, place uint64) string { return fmt.Sprintf("%d.%d", index, place) }

// parsePlace reads INDEX.PLACE.
func parsePlace(what, s string) (index, place uint64, err error) {
	i, p, _ := strings.Cut(s, ".")
	if index, err = cmdenv.ParseIndex(what, i); err == nil {
		place, err = strconv.ParseUint(p, 10, 8)
	}
	if err != nil {
		return 0, 0, exit.UsageError(fmt.Errorf("%s %q is not INDEX.PLACE, such as 1204.0", what, s))
	}
	return index, place, nil
}

func newStripeSentCmd(env *cmdenv.Env) *cobra.Command {
	var limit uint32
	c := &cobra.Command{
		Use: "sent", Short: "List meter events for Stripe, newest batch first", Args: cmdenv.NoArgs, Example: "  creto stripe sent --limit 20\n  creto stripe sent -o jsonl",
		RunE: func(c *cobra.Command, _ []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				rpc := cretov1.NewEventServiceClient(cl)
				return cmdenv.PrintPages(env, limit, func(_ uint32, cursor string) (lines []lineView, next string, err error) {
					r, err := rpc.ListEvents(ctx, &cretov1.ListEventsRequest{
						Tenant: tenant, Filter: &cretov1.EventFilter{Kind: kind.StripeBatch, Outcome: "accepted"}, NewestFirst: true, WithPayload: true, WithoutSignatures: true, PageSize: 100, Cursor: cursor,
					})
					for _, e := range r.GetEvents() {
						ev, err := nhi.DecodeEvent(e.GetPayload())
						if err != nil {
							return nil, "", fmt.Errorf("read leaf %d: %w", e.GetIndex(), err)
						}
						b, err := kind.DecodeStripeBatchBody(ev.Body)
						if err != nil {
							return nil, "", fmt.Errorf("read leaf %d: %w", e.GetIndex(), err)
						}
						for i, l := range b.Lines {
							lines = append(lines, lineView{
								placeOf(e.GetIndex(), uint64(i)), l.Customer.String(), l.Stripe, l.Event, l.Value, cmdenv.InstantNs(l.Time * int64(time.Second)), l.Cancels,
							})
						}
					}
					return lines, r.GetNextCursor(), err
				})
			})
		},
	}
	c.Flags().Uint32Var(&limit, "limit", 0, "maximum number of rows (default: all)")
	return c
}

func newStripeCancelCmd(env *cmdenv.Env) *cobra.Command {
	var b kind.StripeCancelBody
	c := &cobra.Command{
		Use: "cancel LINE", Short: "Cancel a meter event that was sent to Stripe",
		Long: `Cancel a meter event, identified by its line in "creto stripe sent". Stripe accepts cancellations
for one day; after that, issue a credit note in Stripe. With --again, the usage is resent to the
currently linked Stripe customer.`,
		Args: cmdenv.ExactArgs("LINE"), Example: "  creto stripe link Acme cus_right\n  creto stripe cancel 1204.0 --again --reason 'wrong customer'",
		RunE: func(c *cobra.Command, args []string) (err error) {
			if b.Reason == "" {
				return exit.UsageError(errors.New("--reason is required"))
			}
			if b.Batch, b.Line, err = parsePlace("line", args[0]); err != nil {
				return err
			}
			return stripeDo(c.Context(), env, kind.StripeCancel, b)
		},
	}
	c.Flags().BoolVar(&b.Again, "again", false, "resend the usage")
	c.Flags().StringVar(&b.Reason, "reason", "", "reason; stored permanently, so omit personal data")
	return c
}

type problemView struct {
	Problem    string       `json:"problem"` // INDEX.PLACE
	Reason     string       `json:"reason"`
	Events     cmdenv.Count `json:"events,omitempty"`
	Identifier string       `json:"identifier,omitempty" table:"-"`
	lineView
}

func (v problemView) QuietID() string { return v.Problem }

func newStripeProblemsCmd(env *cmdenv.Env) *cobra.Command {
	var limit uint32
	c := &cobra.Command{
		Use: "problems", Short: "List usage that Stripe rejected or did not confirm",
		Long: `List usage that Stripe rejected or did not confirm, and usage that was not sent because Stripe would
have billed it wrongly. Overpaid and underpaid invoices are also listed. Each problem is listed until
you resolve it.`,
		Example: "  creto stripe problems\n  creto stripe resolve 1204.0 --again", Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				rpc := cretov1.NewStripeServiceClient(cl)
				return cmdenv.PrintPages(env, limit, func(size uint32, cursor string) ([]problemView, string, error) {
					r, err := rpc.ListStripeProblems(ctx, &cretov1.ListStripeProblemsRequest{Tenant: tenant, PageSize: size, Cursor: cursor})
					return cmdenv.Map(r.GetProblems(), problemOf), r.GetNextCursor(), err
				})
			})
		},
	}
	c.Flags().Uint32Var(&limit, "limit", 0, "maximum number of rows (default: all)")
	return c
}

func problemOf(p *cretov1.StripeProblem) problemView {
	return problemView{
		Problem: placeOf(p.GetIndex(), uint64(p.GetPlace())), Reason: p.GetReason(), Events: cmdenv.Count(p.GetEvents()), Identifier: p.GetIdentifier(),
		lineView: lineView{"", cmdenv.IDOf(p.GetCustomer()), p.GetStripeId(), p.GetEventName(), p.GetValue(), cmdenv.InstantNs(p.GetTimeNs()), p.GetCancels()},
	}
}

func newStripeResolveCmd(env *cmdenv.Env) *cobra.Command {
	var b kind.StripeResolveBody
	c := &cobra.Command{
		Use: "resolve PROBLEM...", Short: "Resolve a delivery problem and optionally resend its usage",
		Long: `Mark a delivery problem as resolved. With --again, the usage is resent with the current time to the
currently linked Stripe customer. Resend only after fixing the cause, and only if Stripe has not
counted the usage. For a negative value, prefer a credit note: Stripe bills a period whose total is
below zero as zero.

Several problems are resolved in order, stopping at the first failure.`,
		Args: func(c *cobra.Command, args []string) error {
			return cmdenv.ExactArgs("PROBLEM")(c, args[:min(len(args), 1)])
		},
		Example: "  creto stripe resolve 1204.0 --again\n  creto stripe resolve 1204.1 --reason 'it was counted'",
		RunE: func(c *cobra.Command, args []string) (err error) {
			bodies := make([]stripeBody, len(args))
			for i, arg := range args {
				if b.Leaf, b.Place, err = parsePlace("problem", arg); err != nil {
					return err
				}
				bodies[i] = b
			}
			return stripeDo(c.Context(), env, kind.StripeResolve, bodies...)
		},
	}
	c.Flags().BoolVar(&b.Again, "again", false, "resend the usage")
	c.Flags().StringVar(&b.Reason, "reason", "", "how the problem was resolved; stored permanently")
	return c
}
