package notify

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/budgets"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/budgetrequest"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/owned"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// alwaysAlert is the lowest threshold that people get even if the budget will last.
const alwaysAlert = 80

// budget is an account's budget or quota at the time of sending.
type budget struct {
	budgets.Unit
	counter *meter.Counter // nil if it was removed
	account string         // its name
	zone    *time.Location
	runsOut int64 // 0 unless that is before it resets
	lasts   bool
}

func readBudget(state *approvalapi.State, account nhi.ID, name string, period meterkind.Period) *budget {
	m, now := meter.New(), state.Info.GetTimeNs()
	b := &budget{Unit: budgets.UnitOf(state.View, name), account: accountName(state, account), zone: time.UTC}
	if zone, ok := m.Location(state.View, state.Tenant().Zone); ok {
		b.zone = zone
	}
	a, _ := meter.LookupAccount(state.View, account)
	if pattern := meterkind.BudgetPattern(name); pattern != "" {
		b.account += " (" + pattern + ")"
	}
	counters, _ := m.QueryQuota(state.View, account, name, nhi.LinkID{}, now) // the message is useful without them
	if i := slices.IndexFunc(counters, func(c meter.Counter) bool { return c.Account == account && c.Quota.Period == period }); i >= 0 {
		b.counter = &counters[i]
		b.runsOut, b.lasts = budgets.Forecast(state.View, b.counter, a.Created, now)
	}
	return b
}

func (b *budget) date(ns int64) string { return time.Unix(0, ns).In(b.zone).Format("Jan 2, 15:04 MST") }

// current names the period after an amount.
func (b *budget) current() string {
	if b.counter == nil {
		return ""
	}
	return " " + budgets.CurrentPeriod(b.counter.Quota.Period.Span(b.counter.Quota.Last))
}

// outlook returns the forecast and the reset date, as far as they are known.
func (b *budget) outlook() (sentences []string) {
	if b.runsOut != 0 {
		sentences = append(sentences, "At this rate it runs out by "+b.date(b.runsOut)+".")
	} else if b.lasts {
		sentences = append(sentences, "At this rate it lasts.")
	}
	if c := b.counter; c != nil && c.Quota.Period != meterkind.Total && !c.Quota.Period.Rolling() {
		sentences = append(sentences, "It resets on "+b.date(c.End)+".")
	}
	return sentences
}

func (n *notice) describeThreshold(state *approvalapi.State) {
	t := n.threshold
	b := readBudget(state, t.Account, t.Meter, t.Period)
	if c := b.counter; c != nil && c.Start != t.Start && !t.Period.Rolling() { // the message has outlived its period
		b.counter, b.runsOut, b.lasts = nil, 0, false
	}
	noun := strings.ToUpper(b.Noun()[:1]) + b.Noun()[1:]
	n.budget, n.title = b, fmt.Sprintf("%s reached %d%%", noun, t.Percent)
	n.subject = fmt.Sprintf("%s of %s reached %d%%", noun, b.account, t.Percent)
	n.summary = fmt.Sprintf("%s has used %s of %s%s.", b.account, b.Number(t.Used), b.Format(t.Limit), b.current())
	if outlook := b.outlook(); len(outlook) > 0 {
		n.details = []string{strings.Join(outlook, " ")}
	}
}

// thresholdRecipients returns the people whose agents spend at the account, and the nearest managers
// that mail can reach. Tenant admins replace missing managers, unless the channel has fixed recipients.
func (n *notice) thresholdRecipients(state *approvalapi.State, fixed bool) (people []person) {
	t, c := n.threshold, n.budget.counter
	// One charge can cross several thresholds. People get only the highest.
	overtaken := c != nil && slices.ContainsFunc(c.Quota.Thresholds, func(p uint16) bool {
		return p > t.Percent && !money.Count(t.Used).Mul(money.Count(100)).Less(money.Count(t.Limit).Mul(money.Count(uint64(p))))
	})
	if overtaken || t.Percent < alwaysAlert && n.budget.runsOut == 0 {
		return nil
	}
	add := func(ids []nhi.ID, page string, mayAsk bool) (found bool) {
		for _, p := range reachable(state, ids) {
			if found = true; !slices.ContainsFunc(people, func(other person) bool { return other.id == p.id }) {
				p.page, p.mayAsk = page, mayAsk
				people = append(people, p)
			}
		}
		return found
	}
	add(owned.Owners(state.View, t.Account, state.Info.GetTimeNs()), "/budgets", c != nil)
	path, _ := meter.Path(state.View, t.Account, nil)
	for _, team := range path {
		if add(oversight.Managers(state.View, team), "/teams/"+team.String(), false) {
			return people
		}
	}
	if !fixed {
		add(state.PeopleWith(roles.TenantAdmin), "", false)
	}
	return people
}

// describeBudgetRequest keeps names out of the summary, which Slack reads as markup.
func (n *notice) describeBudgetRequest() {
	r := n.request
	more := r.budget.Format(uint64(r.Budget.By)) + " more" + money.Scope(r.Budget.Meter)
	if n.Message.Topic == oversight.TopicBudgetDecided {
		result := map[kind.State]string{kind.StateExecuted: "was approved", kind.StateDenied: "was denied", kind.StateExpired: "has expired", kind.StateFailed: "has failed"}
		n.subject = "Your request for " + more + " " + cmp.Or(result[r.State], "has ended")
		n.summary, n.details = n.subject+".", []string{r.outcome()}
		if r.State == kind.StateCancelled { // the requester is told of no other cancellation
			n.details = []string{"The account moved to another team. If you still need more, ask again."}
		}
		return
	}
	n.subject = display.Line(r.name(r.Agent.String())) + " asks for " + more
	if c := r.budget.counter; c != nil && c.End == r.Budget.Until {
		n.subject += r.budget.current()
	}
	if n.details = []string{n.subject + "."}; n.Message.Topic == oversight.TopicRequested {
		n.summary = "A budget request needs your approval."
	}
}

func (r *request) budgetFacts() []fact {
	b := r.budget
	facts := []fact{{"For", b.account}}
	if c := b.counter; c != nil {
		facts = append(facts, fact{"Limit", b.Format(c.Limit)}, fact{"Used", b.Format(c.Spent()) + b.current()})
	}
	if outlook := b.outlook(); len(outlook) > 0 {
		facts = append(facts, fact{"Outlook", strings.Join(outlook, " ")})
	}
	for _, text := range r.obstacles {
		facts = append(facts, fact{"Other limit", text})
	}
	if r.pending() {
		facts = append(facts, fact{"Raise", b.Format(uint64(r.Budget.By)) + " until " + b.date(r.Budget.Until)}, fact{"Decide by", b.date(r.Deadline)})
	}
	return facts
}

// readObstacles describes the other limits that would keep a requester from spending a raise.
func readObstacles(state *approvalapi.State, a *oversight.Approval) []string {
	account := budgetrequest.Spender(state, a)
	path, _ := meter.New().QueryQuota(state.View, account, "", nhi.LinkID{}, state.Info.GetTimeNs()) // the message is useful without them
	var counters []*cretov1.Counter
	for i := range path {
		counters = append(counters, path[i].Proto())
	}
	m := budgets.APIMeterOf(state.View, a.Budget.Meter).Meter
	if budgets.UnitOf(state.View, m.Name).Currency != "" {
		m = limits.MoneyMeter(m.Name)
	}
	return budgetrequest.GrantOf(state, a).Obstacles(counters, m, func(account nhi.ID) string { return accountName(state, account) })
}

func accountName(state *approvalapi.State, account nhi.ID) string {
	if account == state.Tenant().ID {
		return "Root account"
	}
	a, _ := meter.LookupAccount(state.View, account)
	return display.Line(cmp.Or(state.AccountName(a), account.String()))
}
