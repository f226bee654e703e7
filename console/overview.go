package console

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/creto-systems/creto/console/budgetindex"
	"github.com/creto-systems/creto/console/report"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/oversight/approvalapi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const (
	cardRows = 6
	// cardTimeout leaves the other cards time if one hangs.
	cardTimeout = 5 * time.Second
)

// card is one part of the overview. It is nil if the person cannot read it.
type card[T any] struct {
	Value   T
	Problem string // why there is no value
}

type overviewPage struct {
	Inbox     inbox
	Budgets   *card[budgetSummary]
	Denials   *card[denialSummary]
	Calls     *card[unresolvedSummary]
	Expiring  *card[expiringSummary]
	Health    *card[*report.Health]
	Checklist *card[*checklist]
	Admins    *card[string] // see readAdminProblem
	Hidden    []string      // the tasks of the permissions that omitted cards need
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
		Inbox:     c.readInbox(r),
		Budgets:   loadCard(c.Console, r, readBudgets, c.summarizeBudgets),
		Denials:   loadCard(c.Console, r, readDenials, c.summarizeDenials),
		Calls:     loadCard(c.Console, r, readSpend, c.summarizeUnresolved),
		Expiring:  loadCard(c.Console, r, readAgents, c.summarizeExpiring),
		Checklist: loadCard(c.Console, r, signedIn, c.readChecklist),
		Admins:    loadCard(c.Console, r, checkAdmins, c.readAdminProblem),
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
	Outermost                   []spendRow
	AtRisk                      []budgetRow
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
	out.AtRisk = named[len(outermost):]
	err = c.indexSource(r.Context(), r.Tenant, cretov1.Consistency_CONSISTENCY_STALE)(func(s budgetindex.State) error {
		for _, row := range named[:len(outermost)] {
			out.Outermost = append(out.Outermost, c.newSpendRow(s, row))
		}
		return nil
	})
	return out, err
}

// spendRow is an account that has a budget or a quota.
type spendRow struct {
	budgetRow
	Main   budgetView // its tightest money budget, or else its tightest quota
	Trend  spendTrend
	Others []budgetView
}

func (c budgetPages) newSpendRow(s budgetindex.State, row budgetRow) spendRow {
	candidates := slices.DeleteFunc(row.Views(), func(b budgetView) bool { return !b.IsOverall() })
	if len(candidates) == 0 {
		candidates = row.Views()
	}
	main := tightest(candidates)
	others := slices.DeleteFunc(row.MoneyFirst(), func(b budgetView) bool { return b == main })
	return spendRow{budgetRow: row, Main: main, Trend: readTrend(c.meter, s.View, main, s.Now), Others: others}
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
