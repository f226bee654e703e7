package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/evidence/timeline"
	"github.com/creto-systems/creto/internal/table"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// timelineRow is an action in JSON and YAML.
type timelineRow struct {
	Index        cmdenv.Count      `json:"index"`
	Time         cmdenv.Instant    `json:"time"`
	Actor        string            `json:"actor"`
	ActorID      string            `json:"actor_id,omitempty"`
	Category     timeline.Category `json:"category"`
	Action       string            `json:"action"`
	Status       string            `json:"status"`
	Note         string            `json:"note,omitempty"`
	Model        string            `json:"model,omitempty"`
	Operation    string            `json:"operation,omitempty"`
	InputTokens  cmdenv.Count      `json:"input_tokens,omitempty"`
	OutputTokens cmdenv.Count      `json:"output_tokens,omitempty"`
	Cost         map[string]string `json:"cost,omitempty"`
	Session      string            `json:"session,omitempty"`
	Kind         string            `json:"kind"`
	Events       []uint64          `json:"events"`
	Suspect      bool              `json:"suspect,omitempty"`
}

func (r timelineRow) QuietID() string { return r.Index.String() }

func timelineRowOf(r timeline.Row) timelineRow {
	row := timelineRow{
		Index: cmdenv.Count(r.Index), Time: cmdenv.Instant(r.Time), Actor: r.Actor.String(), Category: r.Category, Action: r.Text.String(),
		Status: r.Status, Note: r.Note(), Model: r.Model, Operation: r.Operation, Session: r.Session, Kind: r.Kind, Suspect: r.Suspect,
		InputTokens: cmdenv.Count(r.InputTokens), OutputTokens: cmdenv.Count(r.OutputTokens),
		Cost: make(map[string]string), Events: append([]uint64{r.Index}, r.Events...),
	}
	if !r.Actor.ID.IsZero() {
		row.ActorID = r.Actor.ID.String()
	}
	for currency, amount := range r.Cost {
		row.Cost[currency] = amount.String()
	}
	return row
}

// timelineLine is an action in a table.
type timelineLine struct {
	Index  cmdenv.Count `json:"index"`
	Time   string       `json:"time"`
	Actor  string       `json:"by"`
	Status string       `json:"status"`
	Cost   string       `json:"cost"`
	Action string       `json:"action"`
}

func (l timelineLine) QuietID() string { return l.Index.String() }

func timelineLineOf(r timeline.Row, zone *time.Location) timelineLine {
	line := timelineLine{Index: cmdenv.Count(r.Index), Time: r.Time.In(zone).Format("2006-01-02 15:04:05 MST"), Actor: r.Actor.String(), Status: r.Status, Action: r.Text.String()}
	if amount, currency := r.Cost.Cells(); amount != "" {
		line.Cost = amount + " " + currency
	}
	if tokens := r.Tokens(); tokens != "" {
		line.Action += " (tokens: " + tokens + ")"
	}
	if note := r.Note(); note != "" {
		line.Action += ".\n" + note
	}
	if r.Suspect {
		line.Status += ", compromised key"
	}
	return line
}

type timelineOptions struct {
	person, session, from, to, zone string
	before                          uint64
	limit                           uint
}

func newTimelineCmd(env *cmdenv.Env) *cobra.Command {
	var o timelineOptions
	c := &cobra.Command{
		Use: "timeline [NAME]", Short: "Show what an agent, a session or a person did",
		Long: `Show one row per action, oldest first: model calls, tool calls, approvals, messages, sandboxes and
administration. An agent's timeline includes its sub-agents. The console's Timeline page shows the
same rows, and -o csv prints its export.

Without --from, --to, --before or --session, it shows the day of the last action. Days are in the
tenant's time zone. Pass a row's index to "creto event get" for the event itself.`,
		Example: `  creto agent timeline bot
  creto agent timeline bot --from yesterday --to today -o csv
  creto agent timeline --person ada --from 7d`,
		Args:        cmdenv.OptionalArg,
		Annotations: map[string]string{cmdenv.WritesCSV: "true"},
		RunE: func(c *cobra.Command, args []string) (err error) {
			q := timeline.Query{Session: o.session, Before: o.before}
			switch {
			case len(args) > 0 && o.person != "":
				return exit.UsageError(errors.New("pass an agent's name or --person, not both"))
			case len(o.session) > timeline.MaxSession || !utf8.ValidString(o.session):
				return exit.UsageError(fmt.Errorf("--session must be text of at most %d bytes", timeline.MaxSession))
			case len(args) > 0:
				q.Identity, err = resolve(c.Context(), env, args[0])
			case o.person != "":
				q.Identity, err = env.ResolveIdentity(c.Context(), o.person)
			case o.session == "":
				return exit.UsageError(errors.New("pass an agent's name, --person or --session"))
			}
			if err != nil {
				return err
			}
			return env.LongCall(c.Context(), func(ctx context.Context, client *creto.Client, tenant []byte, progress func(done, total uint64)) error {
				reader := &timeline.Reader{Conn: client, Tenant: nhi.ID(tenant)}
				zone, err := o.selectPeriod(ctx, reader, &q)
				if err != nil {
					return err
				}
				rows, err := o.read(ctx, env, reader, q, progress)
				if err != nil {
					return err
				}
				if o.session != "" { // a colleague's session would seem to be empty
					env.Settings.SayOwnOnly(env.Err, "your own agent's sessions")
				}
				return printTimeline(env, rows, zone)
			})
		},
	}
	f := c.Flags()
	f.StringVar(&o.person, "person", "", "show a person's own actions, by name or ID")
	f.StringVar(&o.session, "session", "", "show the model calls and tool calls of this session")
	f.StringVar(&o.from, "from", "", "start: today, yesterday, a date, a time, or a duration before now such as 90m or 7d")
	f.StringVar(&o.to, "to", "", "end, exclusive; in the same forms as --from")
	f.StringVar(&o.zone, "zone", "", "IANA time zone of dates and of the table (default: the tenant's)")
	f.Uint64Var(&o.before, "before", 0, "show the last actions before this event or request; 50 unless --limit is set")
	f.UintVar(&o.limit, "limit", 0, "show at most this many actions (default: all)")
	return c
}

func (o *timelineOptions) selectPeriod(ctx context.Context, reader *timeline.Reader, q *timeline.Query) (*time.Location, error) {
	name := o.zone
	if name == "" {
		tenant, err := cretov1.NewIdentityServiceClient(reader.Conn).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: reader.Tenant[:]})
		if err != nil {
			return nil, err
		}
		name = tenant.GetZone()
	}
	zone, err := timeline.Zone(name)
	if err != nil {
		return nil, exit.UsageError(fmt.Errorf("--zone %w", err))
	}
	now := time.Now().In(zone)
	for _, bound := range []struct {
		flag, text string
		to         *time.Time
	}{{"--from", o.from, &q.From}, {"--to", o.to, &q.To}} {
		if d, err := cmdenv.ParseDuration(bound.text); err == nil && d >= 0 && now.Add(-d).Year() > 1970 {
			*bound.to = now.Add(-d)
		} else if bound.text != "" {
			if *bound.to, err = timeline.ParseTime(bound.text, now); err != nil {
				return nil, exit.UsageError(fmt.Errorf("%s %w", bound.flag, err), "a duration before now, such as 90m or 7d, also works")
			}
		}
	}
	if !q.To.IsZero() && !q.To.After(q.From) {
		return nil, exit.UsageError(errors.New("--from is not before --to"))
	}
	if *q == (timeline.Query{Identity: q.Identity}) {
		latest, err := reader.Latest(ctx, *q)
		if err != nil || latest.IsZero() {
			return zone, err
		}
		q.From, q.To = timeline.Day(latest.In(zone))
	}
	return zone, nil
}

func (o *timelineOptions) read(ctx context.Context, env *cmdenv.Env, reader *timeline.Reader, q timeline.Query, progress func(done, total uint64)) (rows []timeline.Row, err error) {
	limit := int(min(o.limit, 1<<30))
	if q.Before != 0 {
		q.Limit = limit
		page, err := reader.Page(ctx, q)
		if err != nil {
			return nil, err
		}
		rows = page.Rows
		if limit > 0 {
			rows = rows[max(len(rows)-limit, 0):]
		}
	} else {
		err = reader.Each(ctx, q, func(p *timeline.Page) bool {
			rows = append(rows, p.Rows...)
			progress(uint64(len(rows)), 0)
			return limit == 0 || len(rows) <= limit
		})
		if limit > 0 && len(rows) > limit {
			rows = rows[:limit]
			env.SayLimited(o.limit)
		}
	}
	if err == nil && reader.BodiesHidden {
		env.Infof("models, commands and recipients are hidden; the developer, auditor and investigator roles can read them")
	} else if slices.ContainsFunc(rows, func(r timeline.Row) bool { return r.Hidden }) {
		env.Infof("some requests are shown without their tools and arguments, which you cannot read")
	}
	return rows, err
}

func printTimeline(env *cmdenv.Env, rows []timeline.Row, zone *time.Location) error {
	switch format := env.Settings.Output; {
	case format == cmdenv.CSV && !env.Settings.Quiet:
		return table.WriteCSV(env.Stdout(), timeline.CSVHeader, cmdenv.Map(rows, func(r timeline.Row) []string { return r.CSV() }))
	case format == "table":
		return cmdenv.PrintList(env, cmdenv.Map(rows, func(r timeline.Row) timelineLine { return timelineLineOf(r, zone) }))
	}
	return cmdenv.PrintList(env, cmdenv.Map(rows, timelineRowOf))
}
