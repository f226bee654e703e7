package meter

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/cli/cmdenv"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// watchedView is what one leaf has changed. JSON names are a contract.
type watchedView struct {
	Index     cmdenv.Count            `json:"index"`
	Time      cmdenv.Instant          `json:"time"`
	Kind      string                  `json:"kind,omitempty"`
	Account   string                  `json:"account,omitempty" table:"account"`
	Agent     string                  `json:"agent,omitempty" table:"identity"`
	Link      string                  `json:"link_id,omitempty" table:"-"`
	Used      map[string]cmdenv.Count `json:"used,omitempty"`
	Reverses  *cmdenv.Count           `json:"reverses,omitempty" table:"-"` // used is taken back: this leaf had said so
	Refused   *refusedView            `json:"refused,omitempty"`
	Threshold *thresholdView          `json:"threshold,omitempty"`
	Counters  []counterView           `json:"counters,omitempty"`
}

func (v watchedView) QuietID() string { return v.Index.String() }

type refusedView struct {
	Account   string         `json:"account,omitempty" table:"account"`
	Link      string         `json:"link_id,omitempty"`
	Meter     string         `json:"meter,omitempty"`
	Period    string         `json:"period,omitempty"`
	Want      cmdenv.Count   `json:"want" table:"quantity"`
	Remaining cmdenv.Count   `json:"remaining" table:"quantity"`
	Limit     cmdenv.Count   `json:"limit" table:"quantity"`
	ResetsAt  cmdenv.Instant `json:"resets_at,omitzero"`
}

type thresholdView struct {
	Account string       `json:"account" table:"account"`
	Meter   string       `json:"meter"`
	Period  string       `json:"period"`
	Percent uint32       `json:"percent"`
	Limit   cmdenv.Count `json:"limit" table:"quantity"`
	Used    cmdenv.Count `json:"used" table:"quantity"`
}

func watchedOf(p *cretov1.WatchResponse) watchedView {
	v := watchedView{
		Index: cmdenv.Count(p.GetIndex()), Time: cmdenv.InstantNs(p.GetTimeNs()), Kind: p.GetKind(), Account: cmdenv.IDOf(p.GetAccount()), Agent: cmdenv.IDOf(p.GetAgent()), Link: cmdenv.HashOf(p.GetLinkId()),
		Counters: cmdenv.Map(p.GetCounters(), counterOf),
	}
	if len(p.GetUsed()) > 0 {
		v.Used = make(map[string]cmdenv.Count)
		for _, q := range p.GetUsed() {
			v.Used[q.GetMeter()] = cmdenv.Count(q.GetN())
		}
	}
	if p.ReversesIndex != nil {
		r := cmdenv.Count(p.GetReversesIndex())
		v.Reverses = &r
	}
	if r := p.GetRefused(); r != nil {
		v.Refused = &refusedView{
			cmdenv.IDOf(r.GetAccount()), cmdenv.HashOf(r.GetLinkId()), r.GetMeter(), r.GetPeriod(), cmdenv.Count(r.GetWant()), cmdenv.Count(r.GetRemaining()), cmdenv.Count(r.GetLimit()), cmdenv.InstantNs(r.GetResetsAtNs()),
		}
	}
	if t := p.GetThreshold(); t != nil {
		v.Threshold = &thresholdView{cmdenv.IDOf(t.GetAccount()), t.GetMeter(), t.GetPeriod(), t.GetPercent(), cmdenv.Count(t.GetLimit()), cmdenv.Count(t.GetUsed())}
	}
	return v
}

// watching is what both commands that watch have in common.
type watching struct {
	meters []string
	from   uint64
	limit  uint64
}

func (o *watching) flags(c *cobra.Command) {
	f := c.Flags()
	f.StringArrayVar(&o.meters, "meter", nil, "only this meter (repeatable)")
	f.Uint64Var(&o.from, "from-index", 0, "start at this log index (default: only new events)")
	f.Uint64Var(&o.limit, "limit", 0, "exit after this many changes (default: no limit)")
}

const watchHelp = `On a terminal, the output is a live table. Otherwise, or with -o, it is one line per change. If
a node fails, the stream continues without gaps or duplicates. To resume later, set --from-index
to the last index plus one.`

func newUsageWatchCmd(env *cmdenv.Env) *cobra.Command {
	var o watching
	c := &cobra.Command{
		Use: "watch", Short: "Watch usage as it is recorded",
		Long: `Watch the usage of --account and its subaccounts (default: the whole tenant).

` + watchHelp,
		Example: "  creto usage watch\n  creto usage watch --account search --meter llm.tokens.output -o jsonl",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			req := &cretov1.WatchRequest{About: "usage"}
			if !env.Settings.Account.IsZero() {
				req.Account = env.Settings.Account[:]
			}
			b := newBoard(env, func(r usedRow) string { return r.Account + " " + r.Meter })
			return watch(c, env, &o, req, b, func(p *cretov1.WatchResponse) {
				for _, q := range p.GetUsed() {
					b.change(usedRow{Account: cmdenv.IDOf(p.GetAccount()), Meter: q.GetMeter()}, func(r *usedRow) {
						r.Last = cmdenv.InstantNs(p.GetTimeNs())
						if p.ReversesIndex != nil {
							r.Used, r.Events = r.Used-min(r.Used, cmdenv.Count(q.GetN())), r.Events-min(r.Events, 1)
							return
						}
						r.Used, r.Events = r.Used+cmdenv.Count(q.GetN()), r.Events+1
					})
				}
			})
		},
	}
	o.flags(c)
	return c
}

// usedRow is what was used of a meter at an account since the command began.
type usedRow struct {
	Account string         `json:"account" table:"account"`
	Meter   string         `json:"meter"`
	Used    cmdenv.Count   `json:"used" table:"quantity"`
	Events  cmdenv.Count   `json:"events"`
	Last    cmdenv.Instant `json:"last"`
}

func (r usedRow) QuietID() string { return r.Used.String() }

func newQuotaWatchCmd(env *cmdenv.Env) *cobra.Command {
	var o watching
	c := &cobra.Command{
		Use: "watch [ACCOUNT]", Short: "Watch quotas as they change",
		Long: `Watch the quotas that apply to an account and its subaccounts: remaining amounts, refusals and
thresholds reached. ACCOUNT defaults to the account of --account or --agent, or else the root
account.

` + watchHelp,
		Example: "  creto quota watch bot\n  creto quota watch --meter tokens -o jsonl",
		Args:    cmdenv.OptionalArg,
		RunE: func(c *cobra.Command, args []string) error {
			req := &cretov1.WatchRequest{About: "quotas"}
			if !env.Settings.Account.IsZero() {
				req.Account = env.Settings.Account[:]
			}
			if len(args) == 1 {
				id, err := env.ResolveAccount(c.Context(), args[0])
				if err != nil {
					return err
				}
				req.Account = id[:]
			}
			b := newBoard(env, func(r counterView) string { return r.Account + " " + r.Meter + " " + r.Period })
			return watch(c, env, &o, req, b, func(p *cretov1.WatchResponse) {
				for _, k := range p.GetCounters() {
					now := counterOf(k)
					b.change(now, func(r *counterView) { *r = now })
				}
				v := watchedOf(p)
				if r := v.Refused; r != nil {
					b.note(fmt.Sprintf("%s  refused: %s of %s, with %s left at %s", v.Time, env.Quantity(r.Meter, uint64(r.Want)), r.Meter, env.Quantity(r.Meter, uint64(r.Remaining)), env.Label(names.Account, r.Account)))
				}
				if t := v.Threshold; t != nil {
					b.note(fmt.Sprintf("%s  %d%% of %s of %s reached at %s", v.Time, t.Percent, env.Quantity(t.Meter, uint64(t.Limit)), t.Meter, env.Label(names.Account, t.Account)))
				}
			})
		},
	}
	o.flags(c)
	return c
}

// watch follows a tenant's log: on a terminal show changes the board; elsewhere each change is a line.
func watch[T cmdenv.Identified](c *cobra.Command, env *cmdenv.Env, o *watching, req *cretov1.WatchRequest, b *board[T], show func(*cretov1.WatchResponse)) error {
	tenant, err := env.Tenant()
	if err != nil {
		return err
	}
	req.Tenant, req.Meters = tenant[:], o.meters
	if c.Flag("from-index").Changed {
		req.FromIndex = &o.from
	}
	add := func(p *cretov1.WatchResponse) error {
		show(p)
		return nil
	}
	asked, output := env.Settings.From["output"] != "default", env.Settings.Output
	drawn := !asked && !env.Settings.Quiet && cmdenv.IsTerminal(env.Out)
	if !drawn {
		if !asked {
			env.Settings.Output = "jsonl"
		}
		s := cmdenv.NewStream[watchedView](env)
		s.Live = true
		add = func(p *cretov1.WatchResponse) error { return s.Add(watchedOf(p)) }
	}
	return env.CallUnbounded(c.Context(), func(ctx context.Context, cl *creto.Client) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		g, gctx := errgroup.WithContext(ctx)
		began, first, never := time.Now(), req.FromIndex, error(nil)
		g.Go(func() error {
			defer cancel()
			left := o.limit
			return env.RetryStream(gctx, req.GetFromIndex, func() error {
				err := follow(gctx, cl, req, func(p *cretov1.WatchResponse) error {
					if left--; left == 0 {
						defer cancel()
					}
					return add(p)
				})
				// Who has heard something waits for a node to come back; who never has is told that there is none.
				if req.FromIndex == first && creto.Unavailable(err) && time.Since(began) > env.Settings.Timeout {
					never = err
					cancel()
				}
				return err
			})
		})
		if drawn {
			g.Go(func() error { return b.run(gctx) })
		}
		if err := g.Wait(); err != nil || never == nil {
			return err
		}
		env.Settings.Output = output // nothing was shown, so nobody reads lines of JSON yet
		return never
	})
}

// follow hands on changes until the stream breaks, which is its error; req then begins behind the last of them.
func follow(ctx context.Context, cl *creto.Client, req *cretov1.WatchRequest, add func(*cretov1.WatchResponse) error) error {
	st, err := cretov1.NewWatchServiceClient(cl).Watch(ctx, req)
	if err != nil {
		return err
	}
	for ctx.Err() == nil {
		p, err := st.Recv()
		if err != nil {
			return err
		}
		next := p.GetIndex() + 1
		req.FromIndex = &next
		if p.GetKind() == "" && len(p.GetCounters()) == 0 {
			continue // says how far the log has come
		}
		if err := add(p); err != nil {
			return err
		}
	}
	return ctx.Err()
}
