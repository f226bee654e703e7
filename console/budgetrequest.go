package console

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/budgets"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/budgetrequest"
	"github.com/creto-systems/creto/oversight/kind"
)

// budgetTrend is a budget or a quota, as its requester and their approvers see it.
type budgetTrend struct {
	meter.Counter
	budgets.Unit
	Name     string // of the account
	Previous uint64 // spent in the period before
	PerDay   uint64 // in this period; 0 for a period of a day or less
	RunsOut  int64  // ns; 0 if it lasts, or if that is unknown
	Until    int64  // when a raise would end
	Pending  uint64 // the person's request that is waiting
}

// Per describes the period.
func (b budgetTrend) Per() string { return periodPhrase(b.Quota.Period.Span(b.Quota.Last)) }

// Key identifies the budget in a form.
func (b budgetTrend) Key() string { return b.Meter + "/" + b.Quota.Period.String() }

// Raised is the sum of the raises in force.
func (b budgetTrend) Raised() uint64 { return b.Limit - min(b.Limit, b.Quota.Limit) }

// readTrends returns the limits of an account and of those above it. It checks no permission.
func (c *Console) readTrends(state *approvalapi.State, account nhi.ID) (trends []budgetTrend, err error) {
	now := state.Info.GetTimeNs()
	counters, err := c.meter.QueryQuota(state.View, account, "", nhi.LinkID{}, now)
	for _, counter := range counters {
		b := budgetTrend{Counter: counter, Unit: budgets.UnitOf(state.View, counter.Meter), Name: "the organization", Until: budgetrequest.Until(&counter, now)}
		since := b.Start
		if a, ok := meter.LookupAccount(state.View, b.Account); ok && b.Account != state.Tenant().ID {
			b.Name = cmp.Or(state.AccountName(a), "an account without a name")
			if created, ok := state.Leaf(a.Created); ok {
				since = max(since, created.Time)
			}
		}
		b.RunsOut, _ = budgets.RunsOut(&counter, now)
		if period := b.Quota.Period; period == meterkind.Week || period == meterkind.Month {
			b.PerDay = b.Spent() / uint64((now-since)/int64(24*time.Hour)+1)
		}
		if period := b.Quota.Period; b.Quota.Last == 0 && period != meterkind.Total {
			before, _ := c.meter.QueryQuota(state.View, b.Account, b.Meter, nhi.LinkID{}, b.Start-1) // the page can omit it
			if i := slices.IndexFunc(before, func(o meter.Counter) bool { return o.Account == b.Account && o.Quota.Period == period }); i >= 0 {
				b.Previous = before[i].Spent()
			}
		}
		trends = append(trends, b)
	}
	return trends, err
}

// requestedBudget is what the page of a budget request shows.
type requestedBudget struct {
	Raised *budgetTrend  // nil if the budget was removed
	Above  []budgetTrend // which the raise does not change
	Units  uint64
	By     string
}

func (c *Console) readRequestedBudget(state *approvalapi.State, a *oversight.Approval) *requestedBudget {
	out := &requestedBudget{Units: uint64(a.Budget.By), By: budgets.UnitOf(state.View, a.Budget.Meter).Format(uint64(a.Budget.By))}
	trends, _ := c.readTrends(state, a.Budget.Account) // fails if the account is gone
	for _, b := range trends {
		switch {
		case b.Meter != a.Budget.Meter:
		case b.Account == a.Budget.Account && b.Quota.Period.String() == a.Budget.Period:
			out.Raised = &b
		case b.Account == a.Budget.Account || b.Account == a.Team || b.Remaining < out.Units:
			out.Above = append(out.Above, b)
		}
	}
	return out
}

// requestable returns the account's own limits, if the person can ask for more of them.
func (c *Console) requestable(r *request) (own []budgetTrend, err error) {
	account, err := nhi.ParseID(r.PathValue("id"))
	if err != nil {
		return nil, errNotFound
	}
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		if !budgetrequest.MayAsk(state, r.Human, account) {
			return failure(http.StatusForbidden, "You can request more only for a budget that limits your agents, or for a team that you manage.")
		}
		trends, err := c.readTrends(state, account)
		for _, b := range trends {
			if b.Account == account {
				b.Pending, _ = oversight.PendingBudgetRequest(state.View, r.Human, &kind.BudgetRaise{Account: account, Meter: b.Meter, Period: b.Quota.Period.String()}, r.Now)
				own = append(own, b)
			}
		}
		return err
	})
	if err == nil && len(own) == 0 {
		err = failure(http.StatusNotFound, "This account has no budget of its own. Request more for the team's budget that limits it.")
	}
	return own, err
}

func (c *Console) showRequestForm(r *request) error {
	own, err := c.requestable(r)
	if err != nil {
		return err
	}
	return c.render(r, "budget_request", page{Title: "Request more for " + own[0].Name, Section: "budgets", Data: own})
}

func (c *Console) requestBudget(r *request) error {
	own, err := c.requestable(r)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(own, func(b budgetTrend) bool { return b.Key() == r.PostForm.Get("budget") })
	if i < 0 {
		return failure(http.StatusConflict, "This budget has changed. Reload the page.")
	}
	ask := budgetrequest.Ask{Human: r.Human, Budget: &own[i].Counter, Reason: strings.TrimSpace(r.PostForm.Get("text"))}
	amount := strings.TrimPrefix(strings.TrimSpace(r.PostForm.Get("amount")), "+")
	if ask.By, err = own[i].Parse(amount); err != nil {
		return asInputError(err)
	}
	id, err := budgetrequest.Submit(r.Context(), c.cfg.Approvals, r.Tenant, ask)
	if st := status.Convert(err); st.Code() == codes.PermissionDenied {
		return failure(http.StatusForbidden, "%s", sentence(st.Message()))
	}
	if err != nil {
		return err
	}
	if !r.Opens("approvals") {
		return c.done(r, r.URL.Path, "Your request was sent.")
	}
	return c.done(r, RequestPath(r.Tenant, id), "Your request was sent.")
}
