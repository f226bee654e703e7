package console

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"unicode"

	access "github.com/creto-systems/creto/internal/access/kind"
	"github.com/creto-systems/creto/internal/access/signin"
	"github.com/creto-systems/creto/internal/access/signinrule"
	"github.com/creto-systems/creto/internal/agents"
	"github.com/creto-systems/creto/internal/change"
	"github.com/creto-systems/creto/internal/console/budgetindex"
	"github.com/creto-systems/creto/internal/lib/callerteam"
	"github.com/creto-systems/creto/internal/metering/budgets"
	"github.com/creto-systems/creto/internal/names"
	"github.com/creto-systems/creto/internal/oversight/approvalapi"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
)

var (
	errTeamChanged  = failure(http.StatusConflict, "Somebody changed this team after you opened the page. Reload it and make your change again.")
	errRulesChanged = failure(http.StatusConflict, "Somebody changed the sign-in rules while you were confirming. Submit the form again.")
)

// teamForm holds a team's settings as its form shows them.
type teamForm struct {
	Group, Budget, MemberBudget, Managers  string
	Supervision, ApproverGroups, Approvers string   // only for a tenant admin; the groups are lines
	OwnLogin                               bool     // only for a tenant admin
	Currencies                             []string // of the price books; the first is the default
}

// Currency is that of an amount without one.
func (f teamForm) Currency() string { return append(f.Currencies, "USD")[0] }

func (f teamForm) supervised() bool { return f.Supervision != callerteam.Off }

// Version changes with any setting.
func (f teamForm) Version() string { return digestOf(f) }

func digestOf(v any) string {
	text := fmt.Appendf(nil, "%+v", v)
	return fmt.Sprintf("%x", sha256.Sum256(text))
}

// mainBudget returns the budget that the form edits: the monthly one, or else the first. It can be nil.
func (t *team) mainBudget() (found *budgetindex.Budget) {
	for i, b := range t.Budgets {
		if b.Currency != "" && !b.FromAbove && (found == nil || b.Quota.Period == meterkind.Month) {
			found = &t.Budgets[i]
		}
	}
	return found
}

func (c *Console) teamForm(r *request, t *team) (teamForm, error) {
	f, _, err := c.readTeamForm(r, t)
	return f, err
}

func (c *Console) readTeamForm(r *request, t *team) (f teamForm, s teamSupervision, err error) {
	if r.CanEditBudgets() {
		if s, err = c.readSupervision(r, t); err != nil {
			return f, s, err
		}
		s.fill(&f, t.Account)
		f.OwnLogin = s.record.OwnLogin || c.noProvider(r.Tenant)
	}
	if r.Can(roles.MeterRead) {
		books, err := c.booksInForce(r)
		if err != nil {
			return f, s, err
		}
		for _, b := range books {
			f.Currencies = append(f.Currencies, b.GetCurrency())
		}
	}
	text := func(limit uint64, currency, span string) string {
		return money.Format(limit, currency) + "/" + span
	}
	if b := t.mainBudget(); b != nil {
		f.Budget = text(b.Quota.Limit, b.Currency, b.Quota.Period.Span(b.Quota.Last))
	}
	if len(t.Rules.Rules) > 0 {
		f.Group = t.Rules.Rules[0].Group
		if own := t.Rules.BudgetsOf(f.Group); len(own) > 0 {
			currency, _ := money.Currency(own[0].Meter)
			f.MemberBudget = text(own[0].Limit, currency, own[0].Period.Span(own[0].Last))
		}
	}
	f.Managers = listNames(t.Managers)
	return f, s, nil
}

// parseBudget reads an amount with an optional currency and period.
func (f teamForm) parseBudget(label, text string) (meterkind.QuotaBody, error) {
	amount, period, _ := strings.Cut(text, "/")
	if !strings.ContainsFunc(amount, unicode.IsLetter) {
		amount = strings.TrimSpace(amount) + f.Currency()
	}
	b, err := money.ParseBudget(amount + "/" + cmp.Or(period, "month"))
	if err != nil {
		return b, fmt.Errorf("%s: %w", label, err)
	}
	if currency, _ := money.Currency(b.Meter); len(f.Currencies) > 0 && !slices.Contains(f.Currencies, currency) {
		return b, fmt.Errorf("%s: no price book is in %s, so it would refuse every model call; write it in %s", label, currency, f.Currency())
	}
	return b, nil
}

func (c *Console) signInRules(r *request) (rules *access.RulesBody, err error) {
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		rules = signin.Rules(state.View)
		return nil
	})
	return rules, err
}

// saveTeam creates a team, or changes the one in the path.
func (c budgetPages) saveTeam(r *request) error {
	p, err := c.confirmChecked(r, func(p *proposal) error { return asInputError(c.planTeam(r, p)) }, func(p *proposal) error {
		// One event replaces all rules, and the ledger compares them only from level 6. It never compares names.
		rules, err := c.signInRules(r)
		if err != nil {
			return err
		}
		if now := digestOf(rules); p.Result["rules"] != "" && now != p.Result["rules"] && now != p.Result["new rules"] {
			return errRulesChanged
		}
		if r.PathValue("account") != "" {
			return nil
		}
		return asInputError(c.checkTeamName(r, p.Result["account"]))
	})
	if err != nil {
		return err
	}
	return c.done(r, r.Path("/teams/"+p.Result["account"]), p.Result["notice"])
}

// checkTeamName refuses a name that an account other than self has, or that looks like a team's.
func (c *Console) checkTeamName(r *request, self string) error {
	name := strings.TrimSpace(r.PostForm.Get("name"))
	if err := agents.CheckName(name); err != nil {
		return err
	}
	same, err := names.Lookup(r.Context(), c.cfg.Conn, r.Tenant, names.Account, name)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(same.Matches(name), func(e names.Entry) bool { return e.ID.String() != self }) {
		return fmt.Errorf("an account named %q exists; choose another name", name)
	}
	teams, err := c.listTeams(r)
	for _, t := range teams {
		if t.Account.String() != self && names.Similar(t.Name, name) {
			return fmt.Errorf("the name %+q can be mistaken for that of team %+q; choose another name", name, t.Name)
		}
	}
	return err
}

// planTeam adds an event for each changed setting. The sign-in rule comes after the budget, the
// managers and the supervision, so a plan that stops early admits nobody to a team without them.
func (c budgetPages) planTeam(r *request, p *proposal) error {
	field := func(name string) string { return strings.TrimSpace(r.PostForm.Get(name)) }
	t, err := c.editedTeam(r, p)
	if err != nil {
		return err
	}
	old, supervision, err := c.readTeamForm(r, t)
	if err != nil {
		return err
	}
	next := teamForm{
		Group: field("group"), Budget: field("budget"), MemberBudget: field("member_budget"), Managers: field("managers"),
		Supervision: cmp.Or(field("supervision"), old.Supervision), Approvers: field("approvers"),
		ApproverGroups: strings.Join(splitLines(field("approver_groups")), "\n"), Currencies: old.Currencies,
		OwnLogin: field("own_login") == "true" || field("own_login") == "" && old.OwnLogin,
	}
	switch {
	case r.PathValue("account") != "" && field("version") != old.Version():
		return errTeamChanged
	case !next.OwnLogin && c.noProvider(r.Tenant):
		return failure(http.StatusBadRequest, "This cluster has no provider, so the team must use its own logins.")
	case next.Group != "" && next.Budget == "" && (!next.OwnLogin || next.MemberBudget != ""):
		return failure(http.StatusBadRequest, "A team with a group needs a team budget, which caps all its members together.")
	case next.Group == "" && next.MemberBudget != "":
		return failure(http.StatusBadRequest, "A member budget applies to the people who sign in with the team's group. Enter the group, or clear the budget.")
	case !callerteam.ValidSupervision(next.Supervision):
		return failure(http.StatusBadRequest, "Supervision must be off, record or enforce.")
	}
	if next.OwnLogin && !next.supervised() {
		p.Result["notice"] += " It uses its own logins without supervision, so Creto sees none of its model or tool calls."
	}
	p.Result["account"] = t.Account.String()
	replaced := t.mainBudget()
	if next.Budget == old.Budget {
		replaced = nil
	} else if next.Budget != "" {
		b, err := next.parseBudget("team budget", next.Budget)
		if err != nil {
			return err
		}
		b.Account, b.Thresholds = t.Account, budgets.DefaultThresholds()
		for i, have := range t.Budgets {
			if last := b.Last; have.Meter == b.Meter && have.Quota.Period == b.Period && !have.FromAbove {
				b = budgets.WithLimit(&have.Counter, b.Limit)
				if b.Last = last; replaced == &t.Budgets[i] {
					replaced = nil
				}
			}
		}
		if err := budgets.Set(r.Context(), p, b); err != nil {
			return err
		}
	}
	if next.Managers != old.Managers {
		if err := c.planManagers(r, p, t, supervision, next.Managers); err != nil {
			return err
		}
	}
	if err := c.planSupervision(r, p, t, supervision, old, next); err != nil {
		return err
	}
	if next.Group != old.Group || next.MemberBudget != old.MemberBudget || next.Group != "" && next.supervised() != old.supervised() {
		if err := c.planRule(r, p, t, supervision.active, old, next); err != nil {
			return err
		}
	}
	if replaced == nil {
		return nil
	}
	return budgets.Remove(r.Context(), p, t.Account, replaced.Currency, replaced.Quota.Period.Span(replaced.Quota.Last), "")
}

// editedTeam returns the team in the path, or plans the account of a new one.
func (c budgetPages) editedTeam(r *request, p *proposal) (t *team, err error) {
	if r.PathValue("account") != "" {
		teams, err := c.readTeams(r)
		if err != nil {
			return nil, err
		}
		p.Result["notice"] = "The team was saved."
		return teams[0], nil
	}
	if err := c.checkTeamName(r, ""); err != nil {
		return nil, err
	}
	t, p.Result["notice"] = newTeam(), "The team was created."
	if t.Account, err = nhi.NewID(rand.Reader); err != nil {
		return nil, err
	}
	personal, _ := json.Marshal(names.Personal{Name: strings.TrimSpace(r.PostForm.Get("name"))}) // strings always have an encoding
	name, _ := approvalapi.NewAddendum(personal)
	return t, change.Submit(r.Context(), p, meterkind.Account, nhi.ID{}, meterkind.AccountBody{ID: t.Account, Type: teamType}, name)
}

func (c *Console) planManagers(r *request, p *proposal, t *team, s teamSupervision, list string) error {
	ids, err := c.resolvePeople(r, list, t.Managers)
	if err != nil {
		return err
	}
	event, err := s.PlanManagers(t.Account, ids)
	if event == nil {
		return err
	}
	return p.Submit(r.Context(), *event)
}

// planRule replaces the team's first sign-in rule in place. It keeps what the form does not show.
func (c *Console) planRule(r *request, p *proposal, t *team, active uint32, old, next teamForm) error {
	rules, err := c.signInRules(r)
	if err != nil {
		return err
	}
	if digestOf(signinrule.OfAccount(rules, t.Account)) != digestOf(t.Rules) && len(t.Rules.Rules) > 0 {
		return errTeamChanged
	}
	if next.Group != old.Group && rules.Find(next.Group) != nil {
		return fmt.Errorf("the group %q already belongs to another sign-in rule; remove it from that team first", next.Group)
	}
	p.Result["rules"] = digestOf(rules)
	rules.SetBase(rules, active)
	own, at := rules.BudgetsOf(old.Group), slices.IndexFunc(rules.Rules, func(r access.Rule) bool { return r.Group == old.Group })
	rules.Budgets = slices.DeleteFunc(rules.Budgets, func(b access.Budget) bool { return b.Group == old.Group })
	if next.Group == "" {
		rules.Rules = slices.Delete(rules.Rules, at, at+1)
	} else {
		if at < 0 {
			var scope []string
			if r.Tenant == c.cfg.MCPTenant {
				scope = signinrule.MCPScope(active)
			}
			at, rules.Rules = len(rules.Rules), append(rules.Rules, signinrule.New(next.Group, t.Account, scope, false))
		}
		rule := &rules.Rules[at]
		if rule.Group = next.Group; next.supervised() != signinrule.Supervised(rule) {
			rule.Actions = signinrule.WithImplied(signinrule.New(rule.Group, t.Account, signinrule.UnsupervisedScope(rule), next.supervised()).Actions)
		}
		if next.MemberBudget != old.MemberBudget {
			if own = own[min(1, len(own)):]; next.MemberBudget != "" {
				b, err := next.parseBudget("member budget", next.MemberBudget)
				if err != nil {
					return err
				}
				own = slices.Insert(own, 0, access.Budget{Meter: b.Meter, Period: b.Period, Last: b.Last, Limit: b.Limit, Alert: true})
			}
		}
		for _, b := range own {
			b.Group = next.Group
			rules.Budgets = append(rules.Budgets, b)
		}
	}
	body, err := access.Encode(rules)
	if err != nil {
		return err
	}
	rules.Base = nhi.Digest{} // the ledger does not store it
	p.Result["new rules"] = digestOf(rules)
	return p.Submit(r.Context(), change.Event{Kind: access.Rules, Body: body})
}
