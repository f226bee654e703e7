package meter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

type meterView struct {
	Name        string           `json:"name"`
	Unit        string           `json:"unit"`
	Scale       uint32           `json:"scale"`
	Aggregation string           `json:"aggregation"`
	Kind        string           `json:"kind,omitempty"`
	Property    string           `json:"property,omitempty" table:"-"`
	Filters     []meterFilter    `json:"filters,omitempty" table:"-"`
	GroupBy     []string         `json:"group_by,omitempty"`
	Recurring   bool             `json:"recurring,omitempty"`
	Negative    bool             `json:"negative,omitempty"`
	EventTime   bool             `json:"event_time,omitempty"`
	Rounding    string           `json:"rounding,omitempty"`
	Version     uint32           `json:"version"`
	Since       cmdenv.Count     `json:"since_index,omitempty" table:"-"`
	Standard    bool             `json:"standard"`
	Retired     bool             `json:"retired"`
	Description string           `json:"description,omitempty"`
	Read        *cmdenv.ReadView `json:"read,omitempty" table:"-"`
}

func (v meterView) QuietID() string { return v.Name }

type meterFilter struct {
	Dimension string   `json:"dimension"`
	Values    []string `json:"values"`
}

func meterOf(p *cretov1.Meter) meterView {
	return meterView{
		Name: p.GetName(), Unit: p.GetUnit(), Scale: p.GetScale(), Aggregation: p.GetAggregation(), Kind: p.GetKind(), Property: p.GetProperty(),
		Filters: cmdenv.Map(p.GetFilters(), func(f *cretov1.MeterFilter) meterFilter { return meterFilter{f.GetDimension(), f.GetValues()} }),
		GroupBy: p.GetGroupBy(), Version: p.GetVersion(), Since: cmdenv.Count(p.GetSinceIndex()), Standard: p.GetStandard(), Retired: p.GetRetired(),
		Description: p.GetDescription(), Recurring: p.GetRecurring(), Negative: p.GetNegative(), EventTime: p.GetEventTime(), Rounding: p.GetRounding(),
	}
}

// NewMeterCmd returns the "creto meter" command group.
func NewMeterCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("meter", "Define and query meters",
		`A meter definition gives a meter its unit, scale and aggregation. It applies to events recorded
after it. Standard meters are predefined. You can also record usage for an undefined meter.`,
		newMeterListCmd(env), newMeterShowCmd(env), newMeterQueryCmd(env), newMeterDefineCmd(env), newMeterRetireCmd(env))
}

func newMeterListCmd(env *cmdenv.Env) *cobra.Command {
	var limit uint32
	c := &cobra.Command{
		Use: "list", Short: "List standard and custom meters", Args: cmdenv.NoArgs, Example: "  creto meter list\n  creto meter list -o json",
		RunE: func(c *cobra.Command, _ []string) error {
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				rpc := cretov1.NewCatalogServiceClient(cl)
				return cmdenv.PrintPages(env, limit, func(size uint32, cursor string) ([]meterView, string, error) {
					r, err := rpc.ListMeters(ctx, &cretov1.ListMetersRequest{Tenant: tenant, PageSize: size, Cursor: cursor})
					if err != nil {
						return nil, "", err
					}
					return cmdenv.Map(r.GetMeters(), meterOf), r.GetNextCursor(), nil
				})
			})
		},
	}
	c.Flags().Uint32Var(&limit, "limit", 0, "maximum number of results (default: all)")
	return c
}

func newMeterShowCmd(env *cmdenv.Env) *cobra.Command {
	var at string
	c := &cobra.Command{
		Use: "show NAME", Short: "Show a meter's definition", Args: cmdenv.ExactArgs("NAME"),
		Example: "  creto meter show llm_tokens_input\n  creto meter show gpu_hours --at 1200",
		RunE: func(c *cobra.Command, args []string) error {
			req := &cretov1.GetMeterRequest{Name: args[0]}
			var err error
			if req.Index, err = cmdenv.ParseAt(at); err != nil {
				return err
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				req.Tenant = tenant
				r, err := cretov1.NewCatalogServiceClient(cl).GetMeter(ctx, req)
				if err != nil {
					return err
				}
				v := meterOf(r.GetMeter())
				v.Read = cmdenv.ReadOf(r.GetRead())
				env.SayRead(r.GetRead())
				return env.PrintObject(v)
			})
		},
	}
	c.Flags().StringVar(&at, "at", "", "show the definition at this log index (default: the latest)")
	return c
}

func newMeterDefineCmd(env *cmdenv.Env) *cobra.Command {
	var o struct {
		aggregation, rounding string
		filters               []string
	}
	var b kind.MeterBody
	var edit cmdenv.Edit
	c := &cobra.Command{
		Use: "define NAME", Short: "Create or update a meter definition",
		Long: `Create or update a meter definition. Earlier events keep their earlier definition. A custom
meter overrides a standard meter of the same name. --scale is the number of decimal places: with
3, the API's quantity 1500 means 1.5 units. An existing meter keeps the settings that you neither
give nor --remove. So does a standard meter, unless you give it another unit.

A meter aggregates the events of --kind that match every --filter. --property selects the
quantity to aggregate or, for unique_count, the dimension whose distinct values are counted. For
events sent over HTTP, set --kind to the event type and --property to one of its properties.
Dots reach into nested objects: usage.inputTokens and $.usage.inputTokens are the same.

With --recurring, a level such as stored gigabytes or seats carries over to the next period. With
--negative, a sum subtracts negative amounts; a weighted_sum always does. Quotas ignore negative
amounts.

Sign as the tenant authority or a tenant admin (--as), or use a delegation that allows
meter.define on the root account.`,
		Example: "  creto meter define gpu_hours --unit h --scale 2 --group-by model\n  creto meter define users --unit user --aggregation unique_count --property user\n  creto meter define prompt_tokens --unit token --kind prompt --property tokens\n  creto meter define seats --unit seat --aggregation unique_count --kind seat --property userId --recurring",
		Args:    cmdenv.ExactArgs("NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			b.Name = args[0]
			var ok bool
			if b.Aggregation, ok = kind.ParseAggregation(o.aggregation); !ok {
				return exit.UsageError(fmt.Errorf("invalid --aggregation %q: use one of %s", o.aggregation, strings.Join(aggregations(), ", ")))
			}
			if b.Rounding, ok = kind.ParseRounding(o.rounding); !ok {
				return exit.UsageError(fmt.Errorf("invalid --rounding %q: use one of %s", o.rounding, strings.Join(roundings(), ", ")))
			}
			var err error
			if b.Filters, err = parseFilters(o.filters); err != nil {
				return err
			}
			if err := kind.CheckMeter(b.Name); err != nil {
				return exit.UsageError(err)
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				old, err := currentMeter(ctx, w, b.Name)
				if err != nil {
					return err
				}
				if err := keepMeter(&edit, &b, old); err != nil {
					return err
				}
				body, err := b.Encode()
				if err != nil {
					return exit.UsageError(err)
				}
				r, err := w.Do(ctx, kind.MeterDefine, body, creto.WithAccount(w.Tenant()))
				if err != nil {
					return err
				}
				return env.PrintObject(signing.SubmittedOf(r))
			})
		},
	}
	f := c.Flags()
	f.StringVar(&b.Unit, "unit", "", "unit of measure, such as token, s or GiB.s")
	f.Uint8Var(&b.Scale, "scale", 0, "decimal places of a quantity")
	f.StringVar(&o.aggregation, "aggregation", "sum", "aggregation function: "+strings.Join(aggregations(), ", "))
	f.StringVar(&b.Kind, "kind", "", "event kind to aggregate (default: all usage events)")
	f.StringVar(&b.Property, "property", "", "quantity to aggregate, or the dimension for unique_count (default: the meter's name)")
	f.StringArrayVar(&o.filters, "filter", nil, "include only events that match DIMENSION=VALUE,… (repeatable)")
	f.StringArrayVar(&b.GroupBy, "group-by", nil, "dimension that prices and queries can group by (repeatable)")
	f.StringVar(&b.Description, "description", "", "description; visible to everyone who can read the log")
	f.BoolVar(&b.Recurring, "recurring", false, "carry the value over to the next period (sum, weighted_sum and unique_count)")
	f.BoolVar(&b.Negative, "negative", false, "accept negative amounts and subtract them (sum)")
	f.BoolVar(&b.EventTime, "event-time", false, "order events by their own timestamp instead of commit order (latest)")
	f.StringVar(&o.rounding, "rounding", "", "round each amount to --scale: "+strings.Join(roundings(), ", ")+" (default: refuse extra decimal places)")
	cmdenv.OneOf(c, "aggregation", aggregations()...)
	cmdenv.OneOf(c, "rounding", roundings()...)
	edit.AddFlag(c, "filter=DIMENSION", "group-by=DIMENSION", "kind", "property", "description", "recurring", "negative", "event-time", "rounding")
	return c
}

// keepMeter makes b the version after current, with what the command line omits, and validates it.
func keepMeter(e *cmdenv.Edit, b *kind.MeterBody, current *cretov1.Meter) error {
	b.Version = current.GetVersion() + 1
	var old kind.MeterBody
	var hints []string
	reusesStandardName := current.GetStandard() && b.Unit != "" && b.Unit != current.GetUnit() // for another quantity
	if current != nil && !current.GetRetired() && !reusesStandardName {
		old, hints = catalog.MeterFrom(current), []string{"if a current setting is in the way, drop it with --remove"}
		cmdenv.Keep(e, "aggregation", &b.Aggregation, old.Aggregation)
	}
	cmdenv.Keep(e, "unit", &b.Unit, old.Unit)
	cmdenv.Keep(e, "scale", &b.Scale, old.Scale)
	cmdenv.Keep(e, "kind", &b.Kind, old.Kind)
	cmdenv.Keep(e, "property", &b.Property, old.Property)
	cmdenv.Keep(e, "description", &b.Description, old.Description)
	cmdenv.Keep(e, "recurring", &b.Recurring, old.Recurring)
	cmdenv.Keep(e, "negative", &b.Negative, old.Negative)
	cmdenv.Keep(e, "event-time", &b.EventTime, old.EventTime)
	cmdenv.Keep(e, "rounding", &b.Rounding, old.Rounding)
	if err := cmp.Or(
		cmdenv.KeepItems(e, "filter", &b.Filters, old.Filters, func(f kind.Filter) string { return f.Dimension }),
		cmdenv.KeepItems(e, "group-by", &b.GroupBy, old.GroupBy, func(dimension string) string { return dimension }),
	); err != nil {
		return err
	}
	slices.SortFunc(b.Filters, func(x, y kind.Filter) int { return strings.Compare(x.Dimension, y.Dimension) })
	err := b.Normalize()
	if err == nil {
		err = b.Check()
	}
	if bad, ok := errors.AsType[*kind.InvalidError](err); ok && bad.Field == "property" && b.Property != "" && b.Kind == "" {
		hints = []string{"to read a property of events sent over HTTP, set --kind to their event type"}
	}
	if err != nil {
		return exit.UsageError(err, hints...)
	}
	return nil
}

func roundings() []string { return cmdenv.Map(kind.Roundings(), kind.Rounding.String) }

func aggregations() []string {
	return cmdenv.Map(kind.Aggregations(), kind.Aggregation.String)
}

// currentMeter returns a meter's last definition, or nil.
func currentMeter(ctx context.Context, w *signing.Actor, name string) (*cretov1.Meter, error) {
	tenant := w.Tenant()
	r, err := cretov1.NewCatalogServiceClient(w.Client).GetMeter(ctx, &cretov1.GetMeterRequest{Tenant: tenant[:], Name: name})
	if status.Code(err) == codes.NotFound {
		return nil, nil
	}
	return r.GetMeter(), err
}

func newMeterRetireCmd(env *cmdenv.Env) *cobra.Command {
	return &cobra.Command{
		Use: "retire NAME", Short: "Retire a custom meter definition",
		Long: `Retire a custom meter definition. Recorded usage does not change, and you can still record usage
under the name.`,
		Example: "  creto meter retire gpu_hours",
		Args:    cmdenv.ExactArgs("NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			if err := kind.CheckMeter(args[0]); err != nil {
				return exit.UsageError(err)
			}
			return signing.Act(c.Context(), env, signing.ByAuthority, func(ctx context.Context, w *signing.Actor) error {
				current, err := currentMeter(ctx, w, args[0])
				if err != nil {
					return err
				}
				if current.GetVersion() == 0 {
					return &exit.Failure{Code: exit.NotFound, Err: fmt.Errorf("no custom meter is named %s", args[0]), Hints: []string{"see: creto meter list"}}
				}
				body, err := kind.RetireBody{Name: args[0], Version: current.GetVersion()}.Encode()
				if err != nil {
					return exit.UsageError(err)
				}
				r, err := w.Do(ctx, kind.MeterRetire, body, creto.WithAccount(w.Tenant()))
				if err != nil {
					return err
				}
				return env.PrintObject(signing.SubmittedOf(r))
			})
		},
	}
}

// parseFilters reads --filter DIMENSION=VALUE,….
func parseFilters(texts []string) ([]kind.Filter, error) {
	var out []kind.Filter
	for _, f := range texts {
		dim, values, ok := strings.Cut(f, "=")
		if !ok {
			return nil, exit.UsageError(fmt.Errorf("--filter %q is not DIMENSION=VALUE,…", f))
		}
		list := strings.Split(values, ",")
		slices.Sort(list)
		out = append(out, kind.Filter{Dimension: dim, Values: list})
	}
	return out, nil
}

type meterRow struct {
	From     cmdenv.Instant    `json:"from,omitzero"`
	To       cmdenv.Instant    `json:"to,omitzero"`
	Group    map[string]string `json:"group,omitempty"`
	Value    string            `json:"value"`
	Unit     string            `json:"unit,omitempty"`
	Exact    bool              `json:"exact"`
	Count    cmdenv.Count      `json:"count"`
	Imported cmdenv.Count      `json:"imported,omitempty"`
	AsOf     asOf              `json:"as_of" table:"-"`
}

func (v meterRow) QuietID() string { return v.Value }

func newMeterQueryCmd(env *cmdenv.Env) *cobra.Command {
	var o struct {
		from, to, window, zone, agent string
		groupBy, filters              []string
		stale, excludeImported        bool
	}
	c := &cobra.Command{
		Use: "query NAME", Short: "Aggregate a meter by event dimensions",
		Long: `Aggregate a meter according to its definition, for --account and its subaccounts (default: the
whole tenant). This command scans individual events. If you only need sums by account or agent,
"creto usage query" is faster.

Imported history counts at its event time. A recurring meter starts from its level at --from.`,
		Example: "  creto meter query llm_tokens_input --from 24h --group-by model\n  creto meter query gpu_seconds --from 2026-11-01 --window day --filter model=a,b",
		Args:    cmdenv.ExactArgs("NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			if err := kind.CheckMeter(args[0]); err != nil {
				return exit.UsageError(err)
			}
			from, to, err := cmdenv.TimeRange(o.from, o.to)
			if err != nil {
				return err
			}
			filters, err := parseFilters(o.filters)
			if err != nil {
				return err
			}
			req := &cretov1.QueryMeterRequest{
				Name: args[0], FromTimeNs: from, ToTimeNs: to, Window: o.window, Zone: o.zone, GroupBy: o.groupBy, Consistency: cmdenv.Consistency(o.stale),
				ExcludeImported: o.excludeImported,
				Filters: cmdenv.Map(filters, func(f kind.Filter) *cretov1.MeterFilter {
					return &cretov1.MeterFilter{Dimension: f.Dimension, Values: f.Values}
				}),
			}
			if o.agent != "" {
				id, err := env.ResolveIdentity(c.Context(), o.agent)
				if err != nil {
					return err
				}
				req.Agent = id[:]
			}
			if !env.Settings.Account.IsZero() {
				req.Account = [][]byte{env.Settings.Account[:]}
			}
			var r *cretov1.QueryMeterResponse
			err = env.LongCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte, progress func(done, total uint64)) (err error) {
				req.Tenant = tenant
				r, err = creto.Answer(ctx, cl, cretov1.NewCatalogServiceClient(cl).StreamMeter, req, progress)
				return err
			})
			if err != nil {
				return err
			}
			if !r.GetWhole() {
				env.Incomplete("some events in this range were pruned and are not counted; `creto usage query` still includes their usage")
			}
			env.SayRead(r.GetRead())
			return cmdenv.PrintList(env, cmdenv.Map(r.GetRows(), func(p *cretov1.MeterRow) meterRow {
				v := meterRow{cmdenv.InstantNs(p.GetFromTimeNs()), cmdenv.InstantNs(p.GetToTimeNs()), nil, p.GetValue(), r.GetMeter().GetUnit(), p.GetExact() && r.GetWhole(), cmdenv.Count(p.GetCount()), cmdenv.Count(p.GetImported()), asOfRead(r.GetRead())}
				for i, name := range o.groupBy {
					if v.Group == nil {
						v.Group = make(map[string]string)
					}
					if i < len(p.GetGroup()) {
						v.Group[name] = p.GetGroup()[i]
					}
				}
				return v
			}))
		},
	}
	f := c.Flags()
	f.StringVar(&o.from, "from", "", "start of the range, by commit time: RFC 3339, a date, or a duration ago such as 24h")
	f.StringVar(&o.to, "to", "", "end of the range (exclusive), in the same formats as --from")
	f.StringVar(&o.window, "window", "", "time window of each row: minute, hour, day, week or month")
	f.StringVar(&o.agent, "agent", "", "include only usage reported by this agent")
	f.StringVar(&o.zone, "zone", "", "time zone of the window boundaries (default: the tenant's)")
	f.StringArrayVar(&o.groupBy, "group-by", nil, "event dimension to group by, such as model (repeatable)")
	f.StringArrayVar(&o.filters, "filter", nil, "include only events that match DIMENSION=VALUE,… (repeatable)")
	f.BoolVar(&o.excludeImported, "exclude-imported", false, "count as an invoice does: imported usage counts only toward a recurring meter")
	cmdenv.StaleFlag(c, &o.stale)
	cmdenv.OneOf(c, "window", "minute", "hour", "day", "week", "month")
	return c
}
