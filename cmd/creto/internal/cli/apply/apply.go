package apply

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// changeView is one difference between files and ledger.
type changeView struct {
	Do   string `json:"do"`   // create, change, propose; pending: waits for a second person; extra: differs, and apply leaves it
	What string `json:"what"` // account, meter, quota, customer, price book
	Name string `json:"name"`
	From string `json:"from,omitempty"`
	To   string `json:"to,omitempty"`
}

func (c changeView) QuietID() string { return c.What + " " + c.Name }

// change is a difference with the event that ends it.
type change struct {
	changeView
	kind string
	body func() ([]byte, error) // called when what it needs is there
	note func()                 // keeps what the files do not say, before it is made

	options []creto.EventOption
	next    string // what somebody else has to do then
	refusal error  // why this caller must not make it; then no step is made
}

const filesHelp = `
Accounts, meters, quotas, customers and prices by name, in the *.yaml and *.yml files of a folder:

  accounts:
    search: {type: team}
    search/indexer: {type: agent}
  meters:
    images: {unit: image, group_by: [model]}
  quotas:
    - {account: search, meter: llm_tokens_output, period: day, limit: 1_000_000, thresholds: [80, 100]}
  customers:
    - {account: search, currency: EUR, name: Acme GmbH, external_ids: [cus_81]}
  prices:
    - file: prices/2027.yaml

Price books lie in a folder below. They are only proposed: a second person puts them in force with creto price approve.

The ledger knows accounts by random ids; creto.ids.yaml in the folder says which is which. Keep it with the other files.`

func NewDiffCmd(env *cmdenv.Env) *cobra.Command {
	var dir string
	c := &cobra.Command{
		Use: "diff", Short: "Show where the ledger is not what files say it should be",
		Long:    "Show where the ledger is not what files say it should be. Exit code 0: nowhere; 2: it differs.\n" + filesHelp,
		Example: "  creto diff -f quotas/\n  creto diff -f quotas/ -o json",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			w, ids, err := readWanted(dir)
			if err != nil {
				return cmdenv.LocalError(err, "name the folder with --files; `creto export` makes one of what the ledger has")
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				plan, err := makePlan(ctx, env, cl, nhi.ID(tenant), w, ids)
				if err != nil {
					return err
				}
				if err := cmdenv.PrintList(env, changesOf(plan)); err != nil {
					return err
				}
				if len(plan) > 0 {
					return &cmdenv.Failure{Code: cmdenv.ExitRefused, Err: fmt.Errorf("%d differences", len(plan)), Hints: append(nextSteps(plan), "`creto apply` creates, changes and proposes; it leaves what is extra")}
				}
				return nil
			})
		},
	}
	c.Flags().StringVarP(&dir, "files", "f", ".", "folder with the files")
	return c
}

func NewApplyCmd(env *cmdenv.Env) *cobra.Command {
	var dir, reason string
	var yes bool
	c := &cobra.Command{
		Use: "apply", Short: "Make the ledger what files say it should be",
		Long: "Make the ledger what files say it should be: shows the differences, asks, and makes them, each an event of its own. Run again, it finds nothing to do.\n" +
			"What the files do not name is left as it is. Signed by the tenant's authority (--as).\n" + filesHelp,
		Example: "  creto apply -f quotas/\n  creto apply -f quotas/ --yes --reason 'ticket 4711'",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			w, ids, err := readWanted(dir)
			if err != nil {
				return cmdenv.LocalError(err, "name the folder with --files; `creto export` makes one of what the ledger has")
			}
			for _, q := range w.Quotas {
				q.reason = reason
			}
			return env.Act(c.Context(), cmdenv.ByAuthority, func(ctx context.Context, by *cmdenv.Actor) error {
				plan, err := makePlan(ctx, env, by.Client, by.Tenant(), w, ids)
				if err != nil {
					return err
				}
				for _, next := range nextSteps(plan) {
					env.Infof("%s", next)
				}
				plan = slices.DeleteFunc(plan, func(c change) bool { return c.kind == "" })
				if len(plan) == 0 {
					env.Infof("nothing to do")
					return nil
				}
				for _, c := range plan {
					if c.refusal != nil {
						return c.refusal
					}
				}
				for _, c := range plan {
					env.Infof("%s %s %s %s", c.Do, c.What, c.Name, c.To)
				}
				ctx = c.Context() // the timeout holds for the plan and for each step, not for whoever reads the plan
				if !yes {
					if err := agreed(ctx, env, len(plan)); err != nil {
						return err
					}
				}
				var done []changeView
				for _, c := range plan {
					body, err := c.body()
					if err != nil {
						return cmdenv.UsageError(err)
					}
					if c.note != nil { // before it is asked for: if the answer is lost, the next run asks for the same one
						c.note()
						if err := writeIDs(dir, ids); err != nil {
							return cmdenv.LocalError(fmt.Errorf("write %s: %w", filepath.Join(dir, idsFile), err))
						}
					}
					step, cancel := context.WithTimeout(ctx, env.Settings.Timeout)
					_, err = by.Do(step, c.kind, body, append([]creto.EventOption{creto.WithAccount(nhi.ID{})}, c.options...)...)
					if cancel(); err != nil {
						return fmt.Errorf("%s %s: %w", c.What, c.Name, err)
					}
					done = append(done, c.changeView)
				}
				return cmdenv.PrintList(env, done)
			})
		},
	}
	c.Flags().StringVarP(&dir, "files", "f", ".", "folder with the files")
	c.Flags().BoolVar(&yes, "yes", false, "do not ask")
	cmdenv.ReasonFlag(c, &reason)
	return c
}

func agreed(ctx context.Context, env *cmdenv.Env, n int) error {
	in, ok := env.In.(*os.File)
	if !ok || !cmdenv.IsTerminal(in) {
		return cmdenv.UsageError(errors.New("there is no terminal to ask at"), "look with `creto diff`, and apply with --yes")
	}
	answer, err := env.Ask(ctx, in, fmt.Sprintf("Make these %d changes? Type \"yes\": ", n), false)
	if err == nil && strings.TrimSpace(answer) != "yes" {
		err = cmdenv.LocalError(errors.New("nothing was changed"))
	}
	return err
}

func nextSteps(plan []change) (out []string) {
	for _, c := range plan {
		if c.next != "" {
			out = append(out, c.next)
		}
	}
	return out
}

func changesOf(plan []change) []changeView {
	out := make([]changeView, len(plan))
	for i := range plan {
		out[i] = plan[i].changeView
	}
	return out
}

// makePlan returns what has to happen, in an order in which each step finds what it needs.
func makePlan(ctx context.Context, env *cmdenv.Env, cl *creto.Client, tenant nhi.ID, w *wanted, ids map[string]nhi.ID) ([]change, error) {
	there, err := accountsThere(ctx, cl, tenant)
	if err != nil {
		return nil, err
	}
	accounts, err := planAccounts(tenant, w, ids, there)
	if err != nil {
		return nil, err
	}
	meters, err := planMeters(ctx, cl, tenant, w)
	if err != nil {
		return nil, err
	}
	quotas, err := planQuotas(ctx, cl, tenant, w, ids, there)
	if err != nil {
		return nil, err
	}
	customers, err := planCustomers(ctx, env, cl, tenant, w, ids)
	if err != nil {
		return nil, err
	}
	prices, err := planPrices(ctx, cl, tenant, w)
	return slices.Concat(accounts, meters, quotas, customers, prices, planClosings(w, ids, there)), err
}

// planClosings closes accounts and opens none: somebody may have closed one to stop its agents.
func planClosings(w *wanted, ids map[string]nhi.ID, there map[nhi.ID]*cretov1.Account) (plan []change) {
	for _, name := range slices.Sorted(maps.Keys(w.Accounts)) {
		switch closed := there[ids[name]].GetClosedIndex() != 0; {
		case closed == w.Accounts[name].Closed:
		case closed:
			plan = append(plan, change{changeView: changeView{"extra", "account", name, "closed", "open (`creto account reopen` does it)"}})
		default:
			plan = append(plan, change{changeView: changeView{"change", "account", name, "open", "closed"}, kind: kind.CloseAccount, body: func() ([]byte, error) {
				return kind.CloseAccountBody{Account: ids[name]}.Encode()
			}})
		}
	}
	return plan
}

func planAccounts(tenant nhi.ID, w *wanted, ids map[string]nhi.ID, there map[nhi.ID]*cretov1.Account) (plan []change, err error) {
	for _, name := range slices.Sorted(maps.Keys(w.Accounts)) { // parents come before those below them
		id := ids[name]
		above := func() nhi.ID {
			if up := path.Dir(name); up != "." {
				return ids[up]
			}
			return tenant
		}
		if a := there[id]; !id.IsZero() && a != nil {
			if a.GetType() != w.Accounts[name].Type {
				plan = append(plan, change{changeView: changeView{"extra", "account type", name, a.GetType(), w.Accounts[name].Type + " (an account keeps its type)"}})
			}
			if up := above(); !bytes.Equal(a.GetParent(), up[:]) {
				plan = append(plan, change{changeView: changeView{"change", "account", name, "below " + cmdenv.IDOf(a.GetParent()), "below " + path.Dir("/"+name)}, kind: kind.MoveAccount, body: func() ([]byte, error) {
					return kind.MoveAccountBody{Account: id, Parent: above()}.Encode()
				}})
			}
			continue
		}
		if id.IsZero() { // one that is in the file was asked for before, and nobody knows with what answer
			if id, err = cmdenv.NewID(); err != nil {
				return nil, err
			}
		}
		plan = append(plan, change{changeView: changeView{"create", "account", name, "", w.Accounts[name].Type}, kind: kind.Account, body: func() ([]byte, error) {
			return kind.AccountBody{ID: id, Type: w.Accounts[name].Type, Parent: above()}.Encode()
		}, note: func() { ids[name] = id }, options: cmdenv.NameAddendum(path.Base(name))})
	}
	for _, name := range slices.Sorted(maps.Keys(ids)) {
		if id := ids[name]; w.Accounts[name] == nil && there[id] != nil {
			plan = append(plan, change{changeView: changeView{"extra", "account", name, id.String(), ""}})
		}
	}
	return plan, nil
}

func accountsThere(ctx context.Context, cl *creto.Client, tenant nhi.ID) (map[nhi.ID]*cretov1.Account, error) {
	out := make(map[nhi.ID]*cretov1.Account)
	req := &cretov1.ListAccountsRequest{Tenant: tenant[:], PageSize: 1000}
	for {
		r, err := cretov1.NewMeterServiceClient(cl).ListAccounts(ctx, req)
		if err != nil {
			return nil, err
		}
		for _, a := range r.GetAccounts() {
			out[nhi.ID(a.GetId())] = a
		}
		if req.Cursor = r.GetNextCursor(); req.Cursor == "" {
			return out, nil
		}
	}
}

func planMeters(ctx context.Context, cl *creto.Client, tenant nhi.ID, w *wanted) ([]change, error) {
	var plan []change
	for _, name := range slices.Sorted(maps.Keys(w.Meters)) {
		r, err := cretov1.NewCatalogServiceClient(cl).GetMeter(ctx, &cretov1.GetMeterRequest{Tenant: tenant[:], Name: name})
		m := r.GetMeter()
		if err != nil && status.Code(err) != codes.NotFound {
			return nil, err
		}
		b, err := w.Meters[name].body(name, m.GetVersion()+1)
		if err != nil {
			return nil, err
		}
		was := ""
		if m != nil && !m.GetRetired() {
			was = meterText(m)
		}
		want := meterText(&cretov1.Meter{
			Unit: b.Unit, Scale: uint32(b.Scale), Aggregation: b.Aggregation.String(), Kind: b.Kind, Property: b.Property, GroupBy: b.GroupBy, Description: b.Description,
			Filters: cmdenv.Map(b.Filters, func(f kind.Filter) *cretov1.MeterFilter {
				return &cretov1.MeterFilter{Dimension: f.Dimension, Values: f.Values}
			}),
		})
		if was == want {
			continue
		}
		do := "change"
		if was == "" {
			do = "create"
		}
		plan = append(plan, change{changeView: changeView{do, "meter", name, was, want}, kind: kind.MeterDefine, body: b.Encode})
	}
	if len(w.Meters) == 0 {
		return nil, nil
	}
	there, err := metersThere(ctx, cl, tenant)
	for _, m := range there {
		if w.Meters[m.GetName()] == nil {
			plan = append(plan, change{changeView: changeView{"extra", "meter", m.GetName(), meterText(m), ""}})
		}
	}
	return plan, err
}

// metersThere returns the meters that the tenant has defined and not retired.
func metersThere(ctx context.Context, cl *creto.Client, tenant nhi.ID) (out []*cretov1.Meter, err error) {
	req := &cretov1.ListMetersRequest{Tenant: tenant[:], PageSize: 1000}
	for {
		r, err := cretov1.NewCatalogServiceClient(cl).ListMeters(ctx, req)
		if err != nil {
			return nil, err
		}
		out = append(out, slices.DeleteFunc(r.GetMeters(), func(m *cretov1.Meter) bool { return m.GetStandard() || m.GetRetired() })...)
		if req.Cursor = r.GetNextCursor(); req.Cursor == "" {
			return out, nil
		}
	}
}

func meterText(m *cretov1.Meter) string {
	of := m.GetAggregation() + " of " + m.GetUnit()
	if m.GetProperty() != "" {
		of += " in " + m.GetProperty()
	}
	if m.GetKind() != "" {
		of += " of " + m.GetKind()
	}
	for _, f := range m.GetFilters() {
		of += fmt.Sprintf(" with %s=%s", f.GetDimension(), strings.Join(f.GetValues(), ","))
	}
	return strings.TrimSpace(fmt.Sprintf("%s, %d places, by %s. %s", of, m.GetScale(), strings.Join(m.GetGroupBy(), "+"), m.GetDescription()))
}

func planQuotas(ctx context.Context, cl *creto.Client, tenant nhi.ID, w *wanted, ids map[string]nhi.ID, there map[nhi.ID]*cretov1.Account) ([]change, error) {
	have := make(map[string]string)                // account path:meter/period → description
	named := slices.Collect(maps.Keys(w.Accounts)) // of which the files say everything, quotas that they do not have included
	for _, q := range w.Quotas {
		named = append(named, q.Account)
	}
	slices.Sort(named)
	var now int64 // by the ledger
	for _, account := range slices.Compact(named) {
		id, ok := tenant, true
		if account != "" {
			id, ok = ids[account]
		}
		if !ok || there[id] == nil {
			continue
		}
		r, err := cretov1.NewMeterServiceClient(cl).GetQuota(ctx, &cretov1.GetQuotaRequest{Tenant: tenant[:], Account: id[:]})
		if err != nil {
			return nil, err
		}
		now = r.GetRead().GetTimeNs()
		for _, c := range r.GetCounters() {
			if bytes.Equal(c.GetAccount(), id[:]) && !c.GetFromAbove() {
				have[(&wantedQuota{Account: account, Meter: c.GetMeter(), Period: c.GetPeriod()}).name()] = quotaText(c)
			}
		}
	}
	var plan []change
	for _, q := range w.Quotas {
		b, err := q.body(nhi.ID{1})
		if err != nil {
			return nil, err
		}
		want := &cretov1.Counter{
			LimitSet: b.Limit, Mode: b.Mode.String(), Anchor: uint32(b.Anchor), Burst: b.Burst, Each: b.Each, Beyond: b.Beyond, Carry: q.Carry, CarryLeast: q.CarryLeast,
			UntilNs: b.Until,
		}
		if b.Until != 0 && b.Until <= now { // it has begun to block by itself, as the files say
			want.Mode, want.UntilNs = kind.Block.String(), 0
		}
		for _, t := range b.Thresholds {
			want.Thresholds = append(want.Thresholds, uint32(t))
		}
		was, to := have[q.name()], quotaText(want)
		delete(have, q.name())
		if was == to {
			continue
		}
		do := "change"
		if was == "" {
			do = "create"
		}
		plan = append(plan, change{changeView: changeView{do, "quota", q.name(), was, to}, kind: kind.Set, body: func() ([]byte, error) {
			b.Account = tenant
			if q.Account != "" {
				b.Account = ids[q.Account]
			}
			return b.Encode()
		}})
	}
	for _, name := range slices.Sorted(maps.Keys(have)) {
		plan = append(plan, change{changeView: changeView{"extra", "quota", name, have[name], ""}})
	}
	return plan, nil
}

func quotaText(c *cretov1.Counter) string {
	s := fmt.Sprintf("%d, %s", c.GetLimitSet(), c.GetMode())
	for _, p := range []struct {
		name string
		n    uint64
		have bool
	}{
		{"anchor", uint64(c.GetAnchor()), c.GetAnchor() > 1}, {"burst", c.GetBurst(), c.GetBurst() > 0}, {"each", c.GetEach(), c.Each != nil}, {"beyond", c.GetBeyond(), c.GetBeyond() > 0},
		{"carry", c.GetCarry(), c.GetCarry() > 0}, {"carry at least", c.GetCarryLeast(), c.GetCarryLeast() > 0},
	} {
		if p.have {
			s += fmt.Sprintf(", %s %d", p.name, p.n)
		}
	}
	if c.GetUntilNs() != 0 {
		s += ", until " + time.Unix(0, c.GetUntilNs()).UTC().Format(time.RFC3339Nano)
	}
	if len(c.GetThresholds()) > 0 {
		s += fmt.Sprintf(", thresholds %v", c.GetThresholds())
	}
	return s
}
