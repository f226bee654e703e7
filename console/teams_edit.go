package console

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"unicode"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/access/change"
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/access/signinrule"
	"github.com/creto-systems/creto/admin/budgetedit"
	teamplan "github.com/creto-systems/creto/admin/team"
	"github.com/creto-systems/creto/console/budgetindex"
	"github.com/creto-systems/creto/internal/numeral"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/oversight/approvalapi"
)

var (
	errTeamChanged  = failure(http.StatusConflict, "Somebody changed this team after you opened the page. Reload it and make your change again.")
	errRulesChanged = failure(http.StatusConflict, "Somebody changed the sign-in rules while you were confirming. Submit the form again.")
)

// teamForm holds a team's settings as its form shows them.
type teamForm struct {
	Name                                   string
	Group, Budget, MemberBudget, Managers  string
	Supervision, ApproverGroups, Approvers string   // only for a tenant admin; the groups are lines
	OwnLogin, OtherPrograms                bool     // only for a tenant admin
	Models, MCPServers                     string   // only for a tenant admin; see teamplan.List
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
		return numeral.Clarify(money.Format(limit, currency)) + "/" + span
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
	f.Name = t.Name
	f.Managers = listNames(t.Managers)
	return f, s, nil
}

// parseBudget reads an amount with an optional currency and period. It returns nil for an empty text.
func (f teamForm) parseBudget(label, text string) (*meterkind.QuotaBody, error) {
	if text == "" {
		return nil, nil
	}
	amount, period, _ := strings.Cut(text, "/")
	if !strings.ContainsFunc(amount, unicode.IsLetter) {
		amount = strings.TrimSpace(amount) + f.Currency()
	}
	b, err := limits.ParseBudget(amount + "/" + cmp.Or(period, "month"))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", label, err)
	}
	if currency, _ := money.Currency(b.Meter); len(f.Currencies) > 0 && !slices.Contains(f.Currencies, currency) {
		return nil, fmt.Errorf("%s: no price book is in %s, so it would refuse every model call; write it in %s", label, currency, f.Currency())
	}
	return &b, nil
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
		// Changed rules must stop the plan before its first event. The ledger never compares names.
		rules, err := c.signInRules(r)
		if err != nil {
			return err
		}
		if now := digestOf(rules); p.Result["rules"] != "" && now != p.Result["rules"] && now != p.Result["new rules"] {
			return errRulesChanged
		}
		if r.PathValue("account") != "" && p.Result["renamed"] == "" {
			return nil
		}
		account, _ := nhi.ParseID(p.Result["account"]) // planTeam wrote it
		return asInputError(c.checkTeamName(r, account))
	})
	if err != nil {
		return err
	}
	return c.done(r, r.Path("/teams/"+p.Result["account"]), p.Result["notice"])
}

// checkTeamName refuses a name that an account other than self has, or that looks like a team's.
func (c *Console) checkTeamName(r *request, self nhi.ID) error {
	name := strings.TrimSpace(r.PostForm.Get("name"))
	if err := agents.CheckName(name); err != nil {
		return err
	}
	teams, err := c.listTeams(r)
	if err != nil {
		return err
	}
	others := teamplan.Names{}
	for _, t := range teams {
		if t.Account != self {
			_ = others.Add(t.Name) // existing teams can look alike
		}
	}
	return teamplan.CheckNewName(r.Context(), c.policyCluster(r), name, self, others)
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
		OwnLogin:      field("own_login") == "true" || field("own_login") == "" && old.OwnLogin,
		OtherPrograms: field("other_programs") == "true" || field("other_programs") == "" && old.OtherPrograms,
		Models:        postedList(r, teamplan.Models, old.Models), MCPServers: postedList(r, teamplan.MCPServers, old.MCPServers),
	}
	switch {
	case r.PathValue("account") != "" && field("version") != old.Version():
		return errTeamChanged
	case !next.OwnLogin && c.noProvider(r.Tenant):
		return failure(http.StatusBadRequest, "This cluster has no provider, so the team must use its own logins.")
	}
	settings := teamplan.Settings{
		Group: next.Group, Budget: next.Budget, MemberBudget: next.MemberBudget, Supervision: next.Supervision, OwnLogin: next.OwnLogin,
	}
	if problems := settings.Check(); len(problems) > 0 {
		return errors.New(problems[0].Text)
	}
	if settings.Unobserved() {
		p.Result["notice"] += " It uses its own logins without supervision, so Creto sees none of its model or tool calls."
	}
	p.Result["account"] = t.Account.String()
	if r.PathValue("account") != "" && r.PostForm.Has("name") && field("name") != old.Name {
		if err := c.planRename(r, p, t); err != nil {
			return err
		}
	}
	budget, err := c.planTeamBudget(r, t, old, next)
	if err != nil {
		return err
	}
	for _, warning := range budget.Warnings {
		p.Result["notice"] += " " + sentence(warning)
	}
	if budget.Set != nil {
		if err := budgetedit.Change(r.Context(), p, *budget.Set, budget.Counter); err != nil {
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
		if err := c.planRule(r, p, t, old, next); err != nil {
			return err
		}
	}
	if budget.Remove == nil {
		return nil
	}
	return budgetedit.Set(r.Context(), p, *budget.Remove)
}

func (c budgetPages) planRename(r *request, p *proposal, t *team) error {
	if err := c.checkTeamName(r, t.Account); err != nil {
		return err
	}
	p.Result["renamed"] = "true"
	return teamplan.Rename(r.Context(), p, t.Account, strings.TrimSpace(r.PostForm.Get("name")))
}

func (c budgetPages) planTeamBudget(r *request, t *team, old, next teamForm) (plan teamplan.BudgetPlan, err error) {
	if next.Budget == old.Budget {
		return plan, nil
	}
	edit := teamplan.BudgetEdit{Account: t.Account, KeepOptions: true}
	if b := t.mainBudget(); b != nil {
		edit.Old = &meterkind.QuotaBody{Meter: b.Meter, Period: b.Quota.Period}
	}
	if edit.New, err = next.parseBudget("team budget", next.Budget); err != nil {
		return plan, err
	}
	stored, err := teamplan.ReadBudgets(r.Context(), c.policyCluster(r), t.Account)
	return edit.Plan(stored), err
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
	if err := c.checkTeamName(r, nhi.ID{}); err != nil {
		return nil, err
	}
	t, p.Result["notice"] = newTeam(), "The team was created."
	if t.Account, err = nhi.NewID(rand.Reader); err != nil {
		return nil, err
	}
	return t, teamplan.CreateAccount(r.Context(), p, t.Account, nhi.ID{}, strings.TrimSpace(r.PostForm.Get("name")))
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
func (c *Console) planRule(r *request, p *proposal, t *team, old, next teamForm) error {
	rules, err := c.signInRules(r)
	if err != nil {
		return err
	}
	if digestOf(signinrule.OfAccount(rules, t.Account)) != digestOf(t.Rules) && len(t.Rules.Rules) > 0 {
		return errTeamChanged
	}
	p.Result["rules"] = digestOf(rules)
	rules.SetBase(rules)
	edit := teamplan.RuleEdit{
		Account: t.Account, OldGroup: old.Group, Group: next.Group, Supervised: next.supervised(),
		KeepBudget: next.MemberBudget == old.MemberBudget, Alerts: true,
	}
	if r.Tenant == c.cfg.MCPTenant {
		edit.Scope = signinrule.MCPScope()
	}
	if !edit.KeepBudget {
		if edit.MemberBudget, err = next.parseBudget("member budget", next.MemberBudget); err != nil {
			return err
		}
	}
	if err := edit.Apply(rules); err != nil {
		return err
	}
	body, err := access.Encode(rules)
	if err != nil {
		return err
	}
	rules.Base = nhi.Digest{} // the ledger does not store it
	p.Result["new rules"] = digestOf(rules)
	return p.Submit(r.Context(), change.Event{Kind: access.Rules, Body: body})
}
