package console

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/creto-systems/creto/internal/console/budgetindex"
	"github.com/creto-systems/creto/internal/console/report"
	"github.com/creto-systems/creto/internal/oversight/approvalapi"
	"github.com/creto-systems/creto/internal/oversight/display"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
)

const (
	cardRows = 6
	// maxPendingCounted bounds the requests that the overview reads.
	maxPendingCounted = 100
	// cardTimeout leaves the other cards time if one hangs.
	cardTimeout = 5 * time.Second
)

// card is one part of the overview. It is nil if the person cannot read it.
type card[T any] struct {
	Value   T
	Problem string // why there is no value
}

type overviewPage struct {
	Budgets   *card[budgetSummary]
	Approvals *card[pendingSummary]
	Denials   *card[denialSummary]
	Calls     *card[unresolvedSummary]
	Expiring  *card[expiringSummary]
	Health    *card[*report.Health]
	Checklist *card[*checklist]
	Hidden    []string // the tasks of the permissions that omitted cards need
}

// loadCard reads a card, and keeps a failure within it.
func loadCard[T any](c *Console, r *request, need permission, read func(*request) (T, error)) *card[T] {
	if !need.allows(r.session) {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), cardTimeout)
	defer cancel()
	limited := *r
	limited.Request = r.WithContext(ctx)
	value, err := read(&limited)
	if err == nil {
		return &card[T]{Value: value}
	}
	e := explain(err)
	if e == errInternal {
		c.cfg.Logger.Error("console request failed", "route", r.Pattern, "error", err)
	}
	return &card[T]{Problem: e.Message}
}

func (c budgetPages) showOverview(r *request) error {
	p := overviewPage{
		Budgets:   loadCard(c.Console, r, readBudgets, c.summarizeBudgets),
		Approvals: loadCard(c.Console, r, readRequests, c.summarizePending),
		Denials:   loadCard(c.Console, r, readDenials, c.summarizeDenials),
		Calls:     loadCard(c.Console, r, readSpend, c.summarizeUnresolved),
		Expiring:  loadCard(c.Console, r, readAgents, c.summarizeExpiring),
		Checklist: loadCard(c.Console, r, signedIn, c.readChecklist),
	}
	for _, need := range []permission{readBudgets, readRequests, readDenials, readSpend, readAgents} {
		if !need.allows(r.session) {
			p.Hidden = append(p.Hidden, need.task)
		}
	}
	if c.cfg.Status != nil {
		p.Health = loadCard(c.Console, r, signedIn, c.summarizeHealth)
	}
	return c.render(r, "overview", page{Title: "Overview", Section: "overview", Data: p})
}

type budgetSummary struct {
	Total                       budgetView
	Summed                      int // budgets in Total
	Outermost, AtRisk           []budgetRow
	OutermostCount, AtRiskCount int
	Refused                     int
	RefusalsPartial             bool
}

func (c budgetPages) summarizeBudgets(r *request) (out budgetSummary, err error) {
	var outermost, atRisk []budgetindex.Row
	if err := c.read(r, func(s budgetindex.Selection) {
		var total budgetindex.Total
		outermost, out.OutermostCount, total = s.Outermost(cardRows)
		atRisk, out.AtRiskCount = s.AtRisk(cardRows, r.seesDelegations())
		out.Total, out.Summed = budgetView{&total.Budget}, total.Count
		out.Refused, out.RefusalsPartial = s.Refused(), s.RefusalsPartial()
	}); err != nil {
		return out, err
	}
	named, err := c.nameBudgets(r, append(outermost, atRisk...))
	if err != nil {
		return out, err
	}
	out.Outermost, out.AtRisk = named[:len(outermost)], named[len(outermost):]
	return out, nil
}

type pendingSummary struct {
	Count, Mine int // at most maxPendingCounted, except the whole tenant's Count
	Rows        []pendingRow
}

// Capped reports whether a count can be higher.
func (pendingSummary) Capped(count int) bool { return count >= maxPendingCounted }

type pendingRow struct {
	*oversight.Approval
	AgentName string
	Summary   display.Summary
	Mine      bool
}

// summarizePending lists the requests that wait for the person first.
func (c *Console) summarizePending(r *request) (out pendingSummary, err error) {
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		filter := queueFilter{viewer: r.Human, involving: r.requestsOf(), state: kind.StatePending}
		all, _ := filter.list(state, maxPendingCounted)
		filter.waitingFor = r.Human
		mine, _ := filter.list(state, maxPendingCounted)
		out.Count, out.Mine = max(len(all), len(mine)), len(mine)
		if out.Capped(out.Count) && filter.involving.IsZero() { // keys are much cheaper than requests
			out.Count = 0
			state.Scan(oversight.TableByState, []byte{byte(kind.StatePending)}, nil, false, func(_, _ []byte) bool { out.Count++; return true })
		}
		agents := make(map[nhi.ID]string)
		state.TakeTurns(r.Context(), r.Human)
		for _, a := range append(mine, all...) {
			if len(out.Rows) == cardRows || slices.ContainsFunc(out.Rows, func(row pendingRow) bool { return row.ID == a.ID }) {
				continue
			}
			if agents[a.Agent] == "" {
				agents[a.Agent] = identityName(state, a.Agent)
			}
			out.Rows = append(out.Rows, pendingRow{a, agents[a.Agent], state.Summary(a), kind.HasID(a.Eligible, r.Human)})
		}
		return nil
	})
	return out, err
}

// countDenials counts the denials since a time. It reads only those after the person's last count.
func (c *Console) countDenials(r *request, state *approvalapi.State, from int64) (int, error) {
	type tally struct {
		rest  ledger.Query // the events that are not counted yet
		count int
	}
	key := [...]any{r.Tenant, r.Human, r.Roles}
	stored, _ := c.denials.Load(key)
	t, _ := stored.(tally)
	if t.rest.FromTime != from || t.rest.FromIndex > state.NextIndex() {
		t = tally{rest: ledger.Query{FromTime: from}}
	}
	for more := true; more; more = t.rest.ToIndex != 0 {
		found, next, err := listDenials(r, state, t.rest)
		if err != nil {
			return 0, err
		}
		t.count, t.rest.ToIndex = t.count+len(found), next
	}
	t.rest.FromIndex = state.NextIndex()
	c.denials.Store(key, t)
	return t.count, nil
}

type expiringSummary struct {
	Rows  []expiringItem
	Count int
}

func (c *Console) summarizeExpiring(r *request) (out expiringSummary, err error) {
	out.Rows, out.Count, err = c.expiringAccess(r, cardRows)
	return out, err
}

func (c *Console) summarizeHealth(r *request) (*report.Health, error) {
	// The node may ask the leader, which must not get the session's token.
	state, err := c.cfg.Status(metadata.NewOutgoingContext(r.Context(), nil))
	if err != nil {
		return nil, err
	}
	return report.NewReader(c.cfg.Conn, r.Tenant).Health(r.Context(), state)
}
