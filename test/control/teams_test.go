package control

import (
	"fmt"
	"slices"
	"time"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/signinrule"
	"github.com/creto-systems/creto/admin/team"
	"github.com/creto-systems/creto/ledger"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// These steps change a company's teams, accounts, sign-in rules and policy.

// setTeam changes a team's supervision, and sometimes adds the sender to its approvers.
func (c *company) setTeam(by sender, s step) (string, []edit) {
	a := pick([]*account{c.shared[0], pick(c.shared, s.a/2)}, s.a)
	levels := []string{"off", "record", "enforce"}
	supervision := pick(append(levels, "enforce", "enforce"), s.b)
	body := &kind.TeamBody{Account: a.id, Supervision: supervision, Groups: []string{everyone}}
	n := oneAdminIf(a.supervision != "" && slices.Index(levels, supervision) >= slices.Index(levels, a.supervision))
	if s.b/5%4 == 0 && n == oneAdmin {
		body.Groups, n = []string{everyone, "group " + c.newID().String()}, twoAdmins
	}
	return fmt.Sprintf("set %s to %s, with the approvers %v", a.name, supervision, body.Groups), []edit{{
		kind: kind.SetTeam, body: body, need: n, effect: func(ledger.EventResult) { a.supervision = supervision },
	}}
}

// pickAccount prefers the accounts of the agents that somebody can act as, and their parents.
func (c *company) pickAccount(n int) *account {
	own := pick(c.grips, n/4).delegation.account
	if n%4 == 0 && own.parent != c.root {
		return own.parent
	}
	return own
}

func (c *company) moveAccount(_ sender, s step) (string, []edit) {
	a, parent := c.pickAccount(s.a), c.place(s.b)
	if a == parent {
		return "", nil
	}
	return "move " + a.name + " below " + parent.name, []edit{{
		kind: meterkind.MoveAccount, body: meterkind.MoveAccountBody{Account: a.id, Parent: parent.id}, need: twoAdmins,
		effect: func(ledger.EventResult) { a.parent = parent },
	}}
}

// recreateAccount closes an account, and creates it again below another parent. That must not move it.
func (c *company) recreateAccount(_ sender, s step) (string, []edit) {
	a, parent := c.pickAccount(s.a), c.place(s.b)
	edits := []edit{{kind: meterkind.CloseAccount, body: meterkind.CloseAccountBody{Account: a.id}, need: oneAdmin}}
	if s.b%2 == 0 {
		reopen := edit{kind: meterkind.CloseAccount, body: meterkind.CloseAccountBody{Account: a.id, Reopen: true}, need: oneAdmin}
		return "close and reopen " + a.name, append(edits, reopen)
	}
	create := edit{kind: meterkind.Account, body: meterkind.AccountBody{ID: a.id, Parent: parent.id, Type: "agent"}, need: oneAdmin}
	return "close " + a.name + ", and create it below " + parent.name, append(edits, create)
}

func (c *company) setLimit(_ sender, s step) (string, []edit) {
	a := pick(c.shared, s.a)
	quota := access.Budget{Meter: "cost_usd", Period: meterkind.Total, Limit: uint64(100 + s.b)}.Quota(a.id)
	return "set the limit of " + a.name, []edit{{kind: meterkind.Set, body: quota, need: oneAdmin}}
}

func (c *company) setManagers(by sender, s step) (string, []edit) {
	a := pick(c.shared, s.a)
	return "manage " + a.name, []edit{{kind: kind.SetManagers, body: &kind.ManagersBody{Account: a.id, Managers: []nhi.ID{by.member.id}}, need: oneAdmin}}
}

// setSignInRules changes the engineers' personal budget, and perhaps their account.
func (c *company) setSignInRules(_ sender, s step) (string, []edit) {
	rules := slices.Clone(c.signIn)
	if s.a%2 == 0 {
		rules[0].account = pick(c.shared, s.b)
	}
	body := &access.RulesBody{Budgets: []access.Budget{{Group: rules[0].group, Meter: "cost_usd", Period: meterkind.Total, Limit: uint64(1 + s.b)}}}
	for _, rule := range rules {
		body.Rules = append(body.Rules, signinrule.New(rule.group, rule.account.id, nil, rule.supervised))
	}
	return "give engineers a budget below " + rules[0].account.name, []edit{{
		kind: access.Rules, body: body, need: oneAdminIf(slices.Equal(rules, c.signIn)), effect: func(ledger.EventResult) { c.signIn = rules },
	}}
}

// policyBody is the shared policy, whose chain also accepts standing grants and the admins' break-glass.
func (c *company) policyBody(p approvalPolicy) *kind.PublishBody {
	rules := sharedRules()
	rules[forcePush.rule] = p.rule
	body := policyBody(rules)
	chains := must(kind.DecodeChains(body.Chains))
	chain := &chains[slices.IndexFunc(chains, func(c kind.Chain) bool { return c.Name == team.Chain })]
	chain.MaxStanding = int64(24 * time.Hour)
	for _, m := range c.members {
		if m.admin {
			chain.BreakGlass = append(chain.BreakGlass, m.id)
		}
	}
	for i := range chain.Steps {
		chain.Steps[i].Approve = uint32(p.quorum)
	}
	body.Chains = must(kind.EncodeChains(chains))
	return body
}

func (c *company) publish(_ sender, s step) (string, []edit) {
	p, text := approvalPolicy{quorum: 1}, "publish the shared policy"
	switch s.a % 6 {
	case 0:
		p.ownerOnly, text = true, "let the rule ask only the owner"
	case 1:
		p.except = pick(c.shared, s.b)
		text = "except " + p.except.name + " from the rule"
	case 2, 3, 4:
		p.quorum, text = 2, "require two approvals"
	}
	return text, []edit{{kind: kind.Publish, body: c.policyBody(p), need: twoAdmins, effect: func(ledger.EventResult) { c.h.policy = p }}}
}
