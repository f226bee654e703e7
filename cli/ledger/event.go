package ledger

import (
	"context"
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/cli/signing"
	"github.com/creto-systems/creto/evidence/body"
	"github.com/creto-systems/creto/evidence/timeline"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// eventView is one leaf. JSON names are a contract.
type eventView struct {
	Index      cmdenv.Count            `json:"index"`
	Time       cmdenv.Instant          `json:"time"`
	Quality    string                  `json:"time_quality" table:"-"`
	Kind       string                  `json:"kind"`
	Outcome    string                  `json:"outcome"`
	Suspect    bool                    `json:"suspect,omitempty" table:"-"` // signed within a known window of compromise
	Agent      string                  `json:"agent,omitempty" table:"identity"`
	Link       string                  `json:"link_id,omitempty" table:"-"`
	Account    string                  `json:"account,omitempty" table:"-"`
	Quantities map[string]cmdenv.Count `json:"quantities,omitempty"`
	ID         string                  `json:"id,omitempty" table:"-"`
	Seq        cmdenv.Count            `json:"seq,omitempty" table:"-"`
	Lease      cmdenv.Count            `json:"lease,omitempty" table:"-"`
	Reverses   *cmdenv.Count           `json:"reverses,omitempty" table:"-"`
	Cause      *causeView              `json:"cause,omitempty" table:"-"`
	LeafHash   string                  `json:"leaf_hash" table:"-"`
	Assurance  string                  `json:"assurance,omitempty" table:"-"`
	Token      string                  `json:"token_sha256,omitempty" table:"-"`
	// ConfirmedBy is the index of the event whose passkey assertion confirmed this one.
	ConfirmedBy cmdenv.Count `json:"confirmed_by,omitempty" table:"-"`
	Height      string       `json:"height"`
}

type causeView struct {
	Kind  uint8        `json:"kind"`
	Index cmdenv.Count `json:"index"`
	Ref   string       `json:"ref,omitempty"`
}

func (e eventView) QuietID() string { return e.Index.String() }

// eventDetail is one leaf with what belongs to it.
type eventDetail struct {
	eventView
	Suspect  bool             `json:"suspect,omitempty"`
	Link     string           `json:"link_id,omitempty"`
	Account  string           `json:"account,omitempty" table:"account"`
	LeafHash string           `json:"leaf_hash"`
	KeyID    string           `json:"key_id,omitempty"`
	Body     any              `json:"body,omitempty"`
	Flagged  string           `json:"flagged,omitempty"` // with accepted_flagged: what an ask would have got
	Detail   any              `json:"detail,omitempty"`
	Result   any              `json:"result,omitempty"` // Detail with named fields
	Addenda  []string         `json:"addenda,omitempty"`
	Masked   []string         `json:"masked_addenda,omitempty"` // copies of those with credentials
	State    string           `json:"addenda_state,omitempty"`
	Leaf     string           `json:"leaf" table:"-"`
	Payload  string           `json:"payload,omitempty" table:"-"`
	Read     *cmdenv.ReadView `json:"read,omitempty" table:"-"`
}

func eventOf(p *cretov1.EventView) (eventView, error) {
	l, err := verify.DecodeLeaf(p.GetLeaf())
	if err != nil {
		return eventView{}, fmt.Errorf("read leaf %d: %w", p.GetIndex(), err)
	}
	if l.Index != p.GetIndex() || cmdenv.HexOf(p.GetLeafHash()) != cmdenv.HexHash(verify.LeafHash(p.GetLeaf())) {
		return eventView{}, fmt.Errorf("read leaf %d: the index or hash in the response does not match the leaf", p.GetIndex())
	}
	v := eventView{
		Index: cmdenv.Count(l.Index), Time: cmdenv.InstantNs(l.Time), Quality: cmdenv.QualityText(l.Quality), Kind: l.Kind, Outcome: l.Outcome.Code.String(),
		Agent: cmdenv.IDOf(l.Agent[:]), Link: cmdenv.HashOf(l.Link[:]), Account: cmdenv.IDOf(l.Account[:]), ID: cmdenv.HashOf(l.ID[:]), Seq: cmdenv.Count(l.Seq.N),
		LeafHash: cmdenv.HexOf(p.GetLeafHash()), Assurance: l.Assurance.String(), Token: cmdenv.HashOf(l.Token[:]), Height: p.GetHeight(), Suspect: p.GetSuspect(),
	}
	if index, ok := nhi.ConfirmationIndex(l.Token); ok {
		v.Token, v.ConfirmedBy = "", cmdenv.Count(index)
	}
	for _, q := range l.Quantities {
		if v.Quantities == nil {
			v.Quantities = make(map[string]cmdenv.Count)
		}
		v.Quantities[q.Meter] = cmdenv.Count(q.N)
	}
	if l.Lease != nil {
		v.Lease = cmdenv.Count(l.Lease.ID)
	}
	if l.Reverses != nil {
		r := cmdenv.Count(*l.Reverses)
		v.Reverses = &r
	}
	if l.Cause != nil {
		v.Cause = &causeView{uint8(l.Cause.Kind), cmdenv.Count(l.Cause.Index), cmdenv.HexOf(l.Cause.Ref)}
	}
	return v, nil
}

func detailOf(p *cretov1.EventView) (*eventDetail, error) {
	e, err := eventOf(p)
	if err != nil {
		return nil, err
	}
	d := &eventDetail{
		eventView: e, Suspect: e.Suspect, Link: e.Link, Account: e.Account, LeafHash: e.LeafHash, KeyID: cmdenv.HashOf(p.GetKeyId()), State: p.GetAddendaState(),
		Leaf: base64.StdEncoding.EncodeToString(p.GetLeaf()), Payload: base64.StdEncoding.EncodeToString(p.GetPayload()),
	}
	if len(p.GetPayload()) > 0 {
		if ev, err := nhi.DecodeEvent(p.GetPayload()); err == nil {
			d.Body, _ = body.FromCBOR(ev.Kind, ev.Body)
		} else {
			d.Body, _ = body.FromCBOR(e.Kind, p.GetPayload()) // a system leaf's payload is a body
		}
	}
	if len(p.GetDetail()) > 0 {
		code, _ := verify.ParseOutcomeCode(e.Outcome)
		flag, detail, err := creto.OpenDetail(code, p.GetDetail())
		if err != nil {
			detail = p.GetDetail() // as it is: what cannot be read can still be seen
		}
		d.Flagged = signing.FlagText(flag)
		if len(detail) > 0 {
			d.Detail, _ = body.FromCBOR("", detail)
			_, d.Result = timeline.Fields(p)
		}
	}
	for _, a := range p.GetAddenda() {
		d.Addenda = append(d.Addenda, cmdenv.Printable(a.GetData()))
	}
	for _, a := range p.GetMaskedAddenda() {
		d.Masked = append(d.Masked, cmdenv.Printable(a.GetData()))
	}
	return d, nil
}

// NewEventCmd returns the `creto event` command.
func NewEventCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("event", "Submit, find and follow signed events",
		"Every write is a signed event. The ledger records each decided event as a leaf in the tenant's log.",
		newEventSubmitCmd(env), newEventGetCmd(env), newEventListCmd(env), newEventTailCmd(env), newEventForwardCmd(env))
}

// filterFlags are the flags of what finds events.
type filterFlags struct {
	kind, agent, human, link, root, account, outcome, key, from, to string
	fromIndex, toIndex                                              uint64
}

func (o *filterFlags) add(c *cobra.Command, ranges bool) {
	f := c.Flags()
	f.StringVar(&o.kind, "kind", "", "filter by event kind")
	f.StringVar(&o.agent, "agent", "", "filter by signing identity (name or ID)")
	f.StringVar(&o.human, "human", "", "filter by the human on whose behalf the event was signed (name or ID)")
	f.StringVar(&o.link, "under", "", "filter by delegation link, excluding its descendants")
	f.StringVar(&o.root, "root", "", "filter by the root link of the delegation chain")
	f.StringVar(&o.account, "of-account", "", "filter by charged account (name, path or ID)")
	f.StringVar(&o.outcome, "outcome", "", "filter by outcome: accepted, denied, quota_exhausted, …")
	var outcomes []string
	for code := verify.OutcomeCode(0); !strings.HasPrefix(code.String(), "outcome-"); code++ {
		outcomes = append(outcomes, code.String())
	}
	cmdenv.OneOf(c, "outcome", outcomes...)
	f.StringVar(&o.key, "key-id", "", "filter by signing key ID")
	f.Uint64Var(&o.fromIndex, "from-index", 0, "first leaf index")
	if ranges {
		f.Uint64Var(&o.toIndex, "to-index", 0, "end leaf index, exclusive (default: no limit)")
		f.StringVar(&o.from, "from", "", "start commit time: RFC 3339, a date, or a duration ago (90m)")
		f.StringVar(&o.to, "to", "", "end commit time, exclusive")
	}
}

func (o *filterFlags) filter(ctx context.Context, env *cmdenv.Env) (*cretov1.EventFilter, error) {
	f := &cretov1.EventFilter{Kind: o.kind, Outcome: o.outcome, FromIndex: o.fromIndex, ToIndex: o.toIndex}
	for _, e := range []struct {
		resolve func(context.Context, string) (nhi.ID, error)
		text    string
		to      *[]byte
	}{{env.ResolveIdentity, o.agent, &f.Agent}, {env.ResolveIdentity, o.human, &f.Human}, {env.ResolveAccount, o.account, &f.Account}} {
		if e.text == "" {
			continue
		}
		id, err := e.resolve(ctx, e.text)
		if err != nil {
			return nil, err
		}
		*e.to = id[:]
	}
	for _, e := range []struct {
		text string
		to   *[]byte
	}{{o.link, &f.Link}, {o.root, &f.Root}, {o.key, &f.KeyId}} {
		if e.text == "" {
			continue
		}
		l, err := cmdenv.ParseLink(e.text)
		if err != nil {
			return nil, err
		}
		*e.to = l[:]
	}
	if o.outcome != "" {
		if _, ok := verify.ParseOutcomeCode(o.outcome); !ok {
			return nil, exit.UsageError(fmt.Errorf("--outcome %q is unknown", o.outcome), "see docs/reference/exit-codes.md for the list of outcomes")
		}
	}
	var err error
	f.FromTimeNs, f.ToTimeNs, err = cmdenv.TimeRange(o.from, o.to)
	return f, err
}

func newEventListCmd(env *cmdenv.Env) *cobra.Command {
	var o filterFlags
	var limit uint32
	var oldest, stale bool
	c := &cobra.Command{
		Use: "list", Short: "List events, newest first",
		Example: `  creto event list --limit 20
  creto event list --kind usage --human ada --from 24h -o jsonl
  creto event list --outcome quota_exhausted -q`,
		Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			env.Settings.SayOwnOnly(env.Err, "your own agent's events")
			f, err := o.filter(c.Context(), env)
			if err != nil {
				return err
			}
			if c.Flag("to-index").Changed && o.toIndex == 0 { // to the API, 0 is no bound
				return cmdenv.PrintList(env, []eventView{})
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				rpc := cretov1.NewEventServiceClient(cl)
				suspect := 0
				defer func() {
					if suspect > 0 && env.Settings.Output == "table" {
						env.Infof("%d of these events were signed while their key was compromised; see the suspect field in -o json", suspect)
					}
				}()
				return cmdenv.PrintPages(env, limit, func(size uint32, cursor string) ([]eventView, string, error) {
					r, err := rpc.ListEvents(ctx, &cretov1.ListEventsRequest{
						Tenant: tenant, Filter: f, PageSize: size, Cursor: cursor, NewestFirst: !oldest, Consistency: cmdenv.Consistency(stale),
					})
					if err != nil {
						return nil, "", err
					}
					rows := make([]eventView, 0, len(r.GetEvents()))
					for _, p := range r.GetEvents() {
						e, err := eventOf(p)
						if err != nil {
							return nil, "", err
						}
						if e.Suspect {
							suspect++
						}
						rows = append(rows, e)
					}
					return rows, r.GetNextCursor(), nil
				})
			})
		},
	}
	o.add(c, true)
	c.Flags().Uint32Var(&limit, "limit", 100, "maximum number of events (0 for all)")
	c.Flags().BoolVar(&oldest, "oldest-first", false, "oldest first")
	cmdenv.StaleFlag(c, &stale)
	return c
}

func newEventGetCmd(env *cmdenv.Env) *cobra.Command {
	var addenda, stale bool
	c := &cobra.Command{
		Use: "get INDEX", Short: "Show an event and its leaf",
		Example: "  creto event get 42\n  creto event get 42 --addenda -o json",
		Args:    cmdenv.ExactArgs("INDEX"),
		RunE: func(c *cobra.Command, args []string) error {
			i, err := cmdenv.ParseIndex("leaf", args[0])
			if err != nil {
				return err
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				r, err := cretov1.NewEventServiceClient(cl).GetEvent(ctx, &cretov1.GetEventRequest{Tenant: tenant, Index: i, WithAddenda: addenda, Consistency: cmdenv.Consistency(stale), WithoutSignature: true})
				if err != nil {
					return err
				}
				d, err := detailOf(r.GetEvent())
				if err != nil {
					return err
				}
				if d.Result != nil && env.Settings.Output == "table" {
					d.Detail = nil
				}
				d.Read = cmdenv.ReadOf(r.GetRead())
				return env.PrintObject(d)
			})
		},
	}
	c.Flags().BoolVar(&addenda, "addenda", false, "include addenda (erasable personal or large data)")
	cmdenv.StaleFlag(c, &stale)
	return c
}

func newEventTailCmd(env *cmdenv.Env) *cobra.Command {
	var o filterFlags
	var follow bool
	c := &cobra.Command{
		Use: "tail", Short: "Show recent events or follow new ones",
		Long: `Print the matching events among the last ten, or from --from-index onward.

With -f, print events as they are committed, starting now or at --from-index. If a node fails, the
stream resumes on another without gaps or duplicates.`,
		Example: "  creto event tail -f\n  creto event tail -f --kind approval.request -o jsonl",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			env.Settings.SayOwnOnly(env.Err, "your own agent's events")
			f, err := o.filter(c.Context(), env)
			if err != nil {
				return err
			}
			t, err := env.Tenant()
			if err != nil {
				return err
			}
			return env.CallUnbounded(c.Context(), func(ctx context.Context, cl *creto.Client) error {
				return tail(ctx, env, cl, t[:], f, follow, c.Flag("from-index").Changed)
			})
		},
	}
	o.add(c, false)
	c.Flags().BoolVarP(&follow, "follow", "f", false, "wait for new events")
	return c
}

func tail(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant []byte, f *cretov1.EventFilter, follow, fromGiven bool) error {
	heads, err := cretov1.NewLedgerServiceClient(cl).GetHeads(ctx, &cretov1.GetHeadsRequest{Tenant: tenant})
	if err != nil {
		return err
	}
	end := heads.GetTreeSize()
	switch {
	case !fromGiven && follow:
		f.FromIndex = end
	case !fromGiven:
		f.FromIndex = end - min(end, 10)
	}
	s := cmdenv.NewStream[eventView](env)
	s.Live = true
	if !follow {
		f.ToIndex = end
		s.Live = false
		return tailOnce(ctx, env, cl, tenant, f, s)
	}
	return keepFollowing(ctx, env, cl, tenant, f, s.Add)
}

// keepFollowing calls add with each leaf as it comes, through whatever node answers, until ctx ends or add fails.
func keepFollowing(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant []byte, f *cretov1.EventFilter, add func(eventView) error) error {
	return env.RetryStream(ctx, func() uint64 { return f.FromIndex }, func() error { return follow(ctx, env, cl, tenant, f, add) })
}

// follow hands on leaves until the stream breaks, which is its error; f then begins behind the last of them.
func follow(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant []byte, f *cretov1.EventFilter, add func(eventView) error) error {
	req := &cretov1.TailEventsRequest{Tenant: tenant, Filter: f}
	return followViews(ctx, cl, req, func(_ *cretov1.EventView, e eventView) error { return add(e) })
}

// followViews is follow for callers that also need the server's message.
func followViews(ctx context.Context, cl grpc.ClientConnInterface, req *cretov1.TailEventsRequest, add func(*cretov1.EventView, eventView) error) error {
	f := req.GetFilter()
	if f.FromIndex == 0 { // which would stand for what comes next: every leaf has a time
		f.FromTimeNs = max(f.FromTimeNs, 1)
	}
	st, err := cretov1.NewEventServiceClient(cl).TailEvents(ctx, req)
	if err != nil {
		return err
	}
	for {
		p, err := st.Recv()
		if err != nil {
			return err
		}
		e, err := eventOf(p)
		if err != nil {
			return err
		}
		if err := add(p, e); err != nil {
			return err
		}
		f.FromIndex = p.GetIndex() + 1
	}
}

func tailOnce(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant []byte, f *cretov1.EventFilter, s *cmdenv.Stream[eventView]) error {
	req := &cretov1.ListEventsRequest{Tenant: tenant, Filter: f, PageSize: 500}
	for p, err := range paging.Items(ctx, cretov1.NewEventServiceClient(cl).ListEvents, req, (*cretov1.ListEventsResponse).GetEvents) {
		if err != nil {
			return err
		}
		e, err := eventOf(p)
		if err != nil {
			return err
		}
		if err := s.Add(e); err != nil {
			return err
		}
	}
	return s.Close()
}
