package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/internal/table"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// loadOptions are the flags of `creto load`.
type loadOptions struct {
	trace       string
	format      table.Format
	events      int
	rate        float64
	batch       int
	single      bool
	perCall     int
	agents      int
	concurrency int
	receipts    string
	leader      bool
}

// loadView is the result of a load. JSON names are a contract.
type loadView struct {
	Count           int          `json:"count"`
	Accepted        int          `json:"accepted"`
	Refused         int          `json:"refused"`
	Duplicates      int          `json:"duplicates"`
	Failed          int          `json:"failed"`
	Unknown         int          `json:"unknown"` // of the failed: sent without an answer, so they may be in the log
	Planned         int          `json:"planned"`
	Retries         int64        `json:"retries"`
	Mode            string       `json:"mode"`
	Batch           int          `json:"batch"`
	PerCall         int          `json:"per_call"`
	Agents          int          `json:"agents"`
	Concurrency     int          `json:"concurrency"`
	Seconds         float64      `json:"seconds"`
	Rate            float64      `json:"rate"`
	Target          float64      `json:"target_rate,omitempty"`
	P50             float64      `json:"p50_ms"`
	P90             float64      `json:"p90_ms"`
	P99             float64      `json:"p99_ms"`
	Max             float64      `json:"max_ms"`
	PublishedLag    float64      `json:"published_lag_ms"`
	PublishedLagP99 float64      `json:"published_lag_p99_ms"`
	SignSeconds     float64      `json:"sign_seconds"`
	SignRate        float64      `json:"sign_rate"`
	ReceiptsChecked int          `json:"receipts_checked,omitempty"`
	FirstIndex      cmdenv.Count `json:"first_index"`
	LastIndex       cmdenv.Count `json:"last_index"`
	Account         string       `json:"account"`
	Human           string       `json:"human"`
	Machine         string       `json:"machine"`
}

func (l loadView) QuietID() string { return fmt.Sprintf("%.0f", l.Rate) }

// NewLoadCmd returns the "creto load" command.
func NewLoadCmd(env *cmdenv.Env) *cobra.Command {
	var o loadOptions
	c := &cobra.Command{
		Use: "load", Short: "Benchmark a cluster with signed usage events",
		Long: `Measure a cluster's throughput and latency. The command creates its own human, account, agents
and delegations, signs the events into a temporary file, and then times their submission. It
needs the tenant authority's key (--ready, --as or CRETO_AUTHORITY).

With --rate, events are sent on a fixed schedule and latency is measured from the scheduled
time, which avoids coordinated omission. Otherwise they are sent as fast as --concurrency
allows. --trace takes token counts from recorded traffic instead of generating them.

The exit code is 0 only if every event is acknowledged. In the result, "planned" is the number
of events to send and "failed" is the number sent but not acknowledged. "unknown" counts the
failed events that got no response and may be in the log.`,
		Example: `  creto load --ready dev.json --events 20000 --single
  creto load --ready dev.json --events 100000 --batch 256 --agents 8 -o json
  creto load --ready dev.json --trace azure-llm-code.csv --rate 2000 --receipts receipts`,
		Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := o.check(c); err != nil {
				return err
			}
			return load(c.Context(), env, o)
		},
	}
	f := c.Flags()
	f.StringVar(&o.trace, "trace", "", "CSV of recorded traffic: TIMESTAMP,ContextTokens,GeneratedTokens")
	cmdenv.TableFlags(c, &o.format)
	f.IntVar(&o.events, "events", 0, "number of events (default: all of --trace, or 10000)")
	f.Float64Var(&o.rate, "rate", 0, "events per second (default: unlimited)")
	f.IntVar(&o.batch, "batch", 256, "events per signature")
	f.BoolVar(&o.single, "single", false, "sign each event separately")
	f.IntVar(&o.perCall, "per-call", 0, "signatures per call (default: 32 with --single, otherwise 1)")
	f.IntVar(&o.agents, "agents", 4, "number of signing agents")
	f.IntVar(&o.concurrency, "concurrency", 16, "number of concurrent calls")
	f.StringVar(&o.receipts, "receipts", "", "save receipts to this file and check them against proofs at the end (requires --trust)")
	f.BoolVar(&o.leader, "leader", false, "send to the leader only, instead of to all nodes in turn")
	return c
}

func (o *loadOptions) check(c *cobra.Command) error {
	if o.single && c.Flag("batch").Changed {
		return exit.UsageError(errors.New("--single and --batch cannot be used together"))
	}
	if o.single {
		o.batch = 1
	}
	if o.perCall == 0 {
		o.perCall = 1
		if o.single {
			o.perCall = 32
		}
	}
	switch {
	case o.events < 0 || !(o.rate >= 0) || o.events == 0 && c.Flags().Changed("events"):
		return exit.UsageError(errors.New("--events must be positive and --rate must not be negative"))
	case o.batch < 1 || o.batch > nhi.MaxBatch:
		return exit.UsageError(fmt.Errorf("--batch must be between 1 and %d", nhi.MaxBatch))
	case o.perCall < 1 || o.perCall > 256:
		return exit.UsageError(errors.New("--per-call must be between 1 and 256"))
	case o.agents < 1 || o.agents > 1000:
		return exit.UsageError(errors.New("--agents must be between 1 and 1000"))
	case o.concurrency < 1 || o.concurrency > 4096:
		return exit.UsageError(errors.New("--concurrency must be between 1 and 4096"))
	}
	return nil
}

func load(ctx context.Context, env *cmdenv.Env, o loadOptions) error {
	amounts, err := loadAmounts(env, o)
	if err != nil {
		return err
	}
	var trust *verify.Trust
	if o.receipts != "" {
		if env.Settings.Trust == "" {
			return exit.UsageError(errors.New("--receipts requires a trust file"), "pass one with --trust")
		}
		if trust, err = env.ReadTrust(); err != nil {
			return err
		}
	}
	k, key, err := signing.Signer(ctx, env, signing.ByAuthority)
	if err != nil {
		return err
	}
	return env.CallUnbounded(ctx, func(ctx context.Context, c *creto.Client) error {
		w, err := signing.ActAs(ctx, env, c, k, key)
		if err != nil {
			return err
		}
		env.Infof("creating a human, an account and %d agents", o.agents)
		crew, err := newLoadCrew(ctx, w, o.agents)
		if err != nil {
			return err
		}
		env.Infof("signing %d events", len(amounts))
		spool, signing, err := signLoad(ctx, env, crew, amounts, o)
		if err != nil {
			return err
		}
		defer spool.close()
		clients, err := loadClients(ctx, env, c, o)
		if err != nil {
			return err
		}
		for _, cl := range clients {
			defer cl.Close()
		}
		r := &loadRun{
			app: env, o: o, tenant: w.Tenant(), spool: spool, clients: clients, monitor: c,
			latency: make([]time.Duration, len(spool.calls)), acked: make([]ackedCall, len(spool.calls)),
		}
		if o.receipts != "" {
			if r.receipts, err = creto.OpenReceipts(o.receipts); err != nil {
				return exit.LocalError(err)
			}
			defer r.receipts.Close()
		}
		v, runErr := r.run(ctx)
		v.SignSeconds, v.SignRate = rounded(signing.Seconds()), rounded(float64(len(amounts))/signing.Seconds())
		v.Account, v.Human = crew.account.String(), crew.human.String()
		if runErr == nil && r.receipts != nil {
			done, err := c.CheckReceipts(ctx, r.receipts, trust)
			v.ReceiptsChecked = done.Checked
			if err != nil {
				return errors.Join(env.PrintObject(v), err)
			}
			if done.Pending > 0 {
				runErr = fmt.Errorf("%d receipts are for events that are not published yet", done.Pending)
			}
		}
		if err := env.PrintObject(v); err != nil {
			return err
		}
		if v.Unknown > 0 {
			env.Infof("%d events got no response; they may be in the log", v.Unknown)
		}
		if runErr != nil {
			if rest := v.Planned - v.Count - v.Failed; rest > 0 {
				env.Infof("%d of %d events were not sent", rest, v.Planned)
			}
			return runErr
		}
		if v.Failed > 0 || v.Count != len(amounts) {
			return &exit.Failure{Code: exit.Unavailable, Err: fmt.Errorf("%d of %d events were not acknowledged", len(amounts)-v.Count, len(amounts))}
		}
		return nil
	})
}

// loadClients returns one client for each node, each beginning with its own, or one that begins with the leader.
func loadClients(ctx context.Context, env *cmdenv.Env, c *creto.Client, o loadOptions) ([]*creto.Client, error) {
	addrs := slices.Clone(env.Settings.Addrs)
	n := len(addrs)
	if o.leader {
		n = 1
		st, err := cretov1.NewClusterServiceClient(c).Status(ctx, &cretov1.StatusRequest{})
		if err != nil {
			return nil, fmt.Errorf("find the leader: %w", err)
		}
		if env.Settings.Ready != nil {
			if i := slices.Index(env.Settings.Ready.Nodes, st.GetLeaderId()); i >= 0 && i < len(addrs) {
				addrs = append(slices.Clone(addrs[i:]), addrs[:i]...)
			}
		}
	}
	var out []*creto.Client
	for i := range n {
		// A load is pushed back as a matter of course, some calls many times: only --timeout ends one.
		cl, err := env.DialNodes(ctx, slices.Concat(addrs[i:], addrs[:i]), math.MaxInt)
		if err != nil {
			return out, err
		}
		out = append(out, cl)
	}
	return out, nil
}

// ackedCall is when a call was acknowledged, and its highest leaf.
type ackedCall struct {
	at   time.Time
	last uint64
}

type loadRun struct {
	app      *cmdenv.Env
	o        loadOptions
	tenant   nhi.ID
	spool    *loadSpool
	clients  []*creto.Client
	monitor  *creto.Client
	receipts *creto.ReceiptStore

	latency []time.Duration // by call; written by the one worker that has it
	acked   []ackedCall

	mu                                    sync.Mutex // guards what follows
	sequenced, refused, duplicate, failed int
	unknown                               int
	retries                               int64
	first, last                           uint64
	any                                   bool
	reason                                string
}

func (r *loadRun) run(ctx context.Context) (loadView, error) {
	p := r.app.Progress("submitting", "events")
	watch := newPublishWatch(r.monitor, r.tenant)
	wctx, stop := context.WithCancel(ctx)
	g, gctx := errgroup.WithContext(wctx)
	g.Go(func() error { return watch.run(gctx) })

	next := make(chan int)
	begun := time.Now()
	var work errgroup.Group
	for w := range r.o.concurrency {
		cl := r.clients[w%len(r.clients)]
		work.Go(func() error {
			for i := range next {
				if err := r.call(ctx, cl, i, begun); err != nil {
					return err
				}
			}
			return nil
		})
	}
	feed := func() error {
		defer close(next)
		for i, c := range r.spool.calls {
			if r.o.rate > 0 {
				due := begun.Add(time.Duration(float64(c.first) / r.o.rate * float64(time.Second)))
				if d := time.Until(due); d > 0 {
					t := time.NewTimer(d)
					select {
					case <-t.C:
					case <-ctx.Done():
						t.Stop()
						return ctx.Err()
					}
				}
			}
			select {
			case next <- i:
			case <-ctx.Done():
				return ctx.Err()
			}
			p.Set(uint64(c.first), uint64(r.spool.count))
		}
		return nil
	}
	fed := make(chan error, 1)
	go func() { fed <- feed() }()
	err := work.Wait()
	if err != nil {
		for range next { // let the feeder end
		}
	}
	err = errors.Join(err, <-fed)
	seconds := time.Since(begun)
	p.Done()
	if err == nil && r.any {
		watch.await(ctx, r.last, 10*time.Second)
	}
	stop()
	if werr := g.Wait(); werr != nil && !errors.Is(werr, context.Canceled) && err == nil {
		r.app.Infof("cannot measure the publication lag: %v", werr)
	}
	return r.view(seconds, watch), err
}

// call sends one signed call until each of its events has a final answer.
func (r *loadRun) call(ctx context.Context, cl *creto.Client, i int, begun time.Time) error {
	c := r.spool.calls[i]
	raw, err := r.spool.read(i)
	if err != nil {
		return err
	}
	from := time.Now()
	if r.o.rate > 0 { // latency counts from when it was due
		from = begun.Add(time.Duration(float64(c.first) / r.o.rate * float64(time.Second)))
	}
	resp := new(cretov1.SubmitResponse)
	tries, sent := 0, int64(0)
	for {
		cctx, cancel := context.WithTimeout(ctx, r.app.Settings.Timeout)
		proto.Reset(resp)
		err := cl.Invoke(cctx, cretov1.EventService_Submit_FullMethodName, signedCall(raw), resp, grpc.ForceCodec(signedCodec{}),
			grpc.OnFinish(func(error) { sent++ })) // once for each attempt of the client
		cancel()
		if err != nil {
			return r.lost(i, cmp.Or(ctx.Err(), err), sent-1)
		}
		if !slices.ContainsFunc(resp.GetResults(), func(p *cretov1.Result) bool { return p.GetState() == cretov1.Result_STATE_STALE }) || tries > 20 {
			break
		}
		tries++
	}
	r.latency[i] = time.Since(from)
	return r.answered(i, resp, sent-1)
}

// lost counts the events of a call that has no answer. One such call ends its worker: there is nothing to measure any more.
func (r *loadRun) lost(i int, err error, retries int64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.retries += retries
	r.failed += r.spool.calls[i].events
	r.unknown += r.spool.calls[i].events
	return err
}

func (r *loadRun) answered(i int, resp *cretov1.SubmitResponse, retries int64) error {
	results := resp.GetResults()
	if len(results) != r.spool.calls[i].events {
		return fmt.Errorf("decode response: %d results for %d events", len(results), r.spool.calls[i].events)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.retries += retries
	last := uint64(0)
	for k, p := range results {
		switch p.GetState() {
		case cretov1.Result_STATE_SEQUENCED, cretov1.Result_STATE_DUPLICATE:
			if p.GetState() == cretov1.Result_STATE_DUPLICATE {
				r.duplicate++
			}
			r.sequenced++
			if !verify.OutcomeCode(p.GetOutcomeCode()).Accepted() {
				r.refused++
				r.reason = p.GetOutcome() + " " + p.GetReason()
			}
			n := p.GetIndex()
			if !r.any || n < r.first {
				r.first = n
			}
			r.any, last = true, max(last, n)
		default:
			r.failed++
			r.reason = p.GetState().String() + " " + p.GetReason()
		}
		if r.receipts != nil && len(p.GetReceipt()) > 0 {
			receipt, err := creto.ReceiptOf(resp, k)
			if err != nil {
				return fmt.Errorf("decode response: result %d: %w", k, err)
			}
			if err := r.receipts.Append(receipt); err != nil {
				return exit.LocalError(err)
			}
		}
	}
	r.last = max(r.last, last)
	r.acked[i] = ackedCall{time.Now(), last}
	return nil
}

func (r *loadRun) view(took time.Duration, watch *publishWatch) loadView {
	r.mu.Lock()
	defer r.mu.Unlock()
	v := loadView{
		Count: r.sequenced, Accepted: r.sequenced - r.refused, Refused: r.refused, Duplicates: r.duplicate, Failed: r.failed, Unknown: r.unknown, Planned: r.spool.count, Retries: r.retries,
		Mode: "batch", Batch: r.o.batch, PerCall: r.o.perCall, Agents: r.o.agents, Concurrency: r.o.concurrency, Target: r.o.rate,
		Seconds: rounded(took.Seconds()), Rate: rounded(float64(r.sequenced) / took.Seconds()), FirstIndex: cmdenv.Count(r.first), LastIndex: cmdenv.Count(r.last),
		Machine: fmt.Sprintf("%s/%s, %d processors", runtime.GOOS, runtime.GOARCH, runtime.NumCPU()),
	}
	if r.o.single {
		v.Mode = "single"
	}
	if r.reason != "" {
		r.app.Infof("some events were not accepted, for example: %s", r.reason)
	}
	// Every event has the latency of its call.
	var latencies weighted
	var lags weighted
	for i, c := range r.spool.calls {
		if r.latency[i] > 0 {
			latencies.add(r.latency[i], c.events)
		}
		if a := r.acked[i]; !a.at.IsZero() {
			if at, ok := watch.publishedAt(a.last); ok {
				lags.add(max(at.Sub(a.at), 0), c.events)
			}
		}
	}
	v.P50, v.P90, v.P99, v.Max = latencies.ms(0.5), latencies.ms(0.9), latencies.ms(0.99), latencies.ms(1)
	v.PublishedLag, v.PublishedLagP99 = lags.ms(0.5), lags.ms(0.99)
	return v
}

func rounded(x float64) float64 { return math.Round(x*1000) / 1000 }
