package control

import (
	"slices"
	"time"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// employee is a person who signs in at the identity provider.
type employee struct {
	*person
	subject nhi.Digest
	groups  []string // at the provider

	rule    string      // the group of the sign-in rule that last matched
	home    *account    // where that rule last put their account
	account *account    // nil before the first login
	agent   *agent      // nil before the first login
	latest  *delegation // of the last login, until the provider ends it

	provisioned bool // SCIM knows them
	deactivated bool // SCIM has suspended them
}

// loginLifetime is how long the delegation of a login lasts.
const loginLifetime = 30 * 24 * time.Hour

// scimGroup is the group whose members the provider changes by SCIM.
var scimGroup = ledgertest.ID("group")

// hire adds an engineer. The last one has not signed in when the steps begin.
func (r *run) hire(name string) {
	e := &employee{
		person:  &person{name: name, id: r.newID(), holder: human(name)},
		subject: r.newDigest(), groups: []string{"engineering", everyone},
	}
	r.employees = append(r.employees, e)
	r.people = append(r.people, e.person)
	if !r.signInToConsole(e) || len(r.employees) < 3 && !r.logIn(e) {
		panic(name + " cannot sign in")
	}
}

// firstRule returns the first sign-in rule about any of the groups, or the zero rule.
func (r *run) firstRule(groups ...string) signInRule {
	for _, rule := range r.signIn {
		if slices.Contains(groups, rule.group) {
			return rule
		}
	}
	return signInRule{}
}

// follow moves an employee's account if their rule has another account than before. Otherwise, the
// account stays where an admin has put it.
func (e *employee) follow(rule signInRule) {
	if e.home != rule.account {
		e.home = rule.account
		e.account.parent = rule.account
	}
}

func (e *employee) endLogin() {
	if e.latest != nil {
		e.latest.revoked = true
		e.latest = nil
	}
}

func (r *run) signInToConsole(e *employee) bool {
	body := &access.PersonBody{Human: e.id, Subject: e.subject, Rule: r.firstRule(e.groups...).group, Groups: e.groups}
	return r.change(r.p.Node, access.Person, body, func(ledger.EventResult) { e.rule = body.Rule })
}

// logIn is `creto login`, which gives the employee a token for their personal agent.
func (r *run) logIn(e *employee) bool {
	if !r.signInToConsole(e) {
		return false
	}
	rule := r.firstRule(e.rule)
	if (e.agent == nil || e.agent.status == revoked) && !r.newPersonalAgent(e, rule) {
		return false
	}
	body := &access.TokenBody{Human: e.id, Agent: e.agent.id, Token: r.newDigest(), Provider: "https://id.example.com"}
	return r.change(r.p.Node, access.Token, body, func(result ledger.EventResult) {
		var issued access.Issued
		must(0, canon.Unmarshal(result.Detail, &issued))
		e.follow(rule)
		if e.latest == nil || e.latest.id != issued.Link {
			if e.latest != nil {
				e.latest.replaced = true
			}
			e.latest = &delegation{
				id: issued.Link, agent: e.agent, owner: e.person, account: e.account, supervised: rule.supervised, hasTools: rule.supervised,
				expires: result.Time + int64(loginLifetime),
			}
			e.agent.delegations = append(e.agent.delegations, e.latest)
		}
		r.keep(&token{digest: body.Token, delegation: e.latest, account: e.account, holder: e.holder})
	})
}

func (r *run) newPersonalAgent(e *employee, rule signInRule) bool {
	a := &agent{name: e.name + "'s agent", id: r.newID()}
	own := e.account
	if own == nil {
		own = &account{name: e.name + "'s account", id: r.newID()}
	}
	return r.change(r.p.Node, access.Agent, &access.AgentBody{Human: e.id, Agent: a.id, Account: own.id}, func(ledger.EventResult) {
		if e.account == nil {
			r.private = append(r.private, own)
		}
		r.o.agents = append(r.o.agents, a)
		e.agent = a
		e.account = own
		e.follow(rule)
	})
}

func (r *run) login(s step) bool {
	e := pick(r.employees, s.a)
	return r.logIn(e) && r.tell("%s logs in", e.name)
}

func (r *run) reorderSignIn(s step) bool {
	i := 1 + s.a%(len(r.signIn)-1)
	r.setSignIn(slices.Concat(r.signIn[i:i+1], r.signIn[:i], r.signIn[i+1:]))
	return r.tell("move the sign-in rule of %s to the top", r.signIn[0].group)
}

func (r *run) repointSignIn(s step) bool {
	rules := slices.Clone(r.signIn)
	rule := &rules[s.a%len(rules)]
	rule.account = pick(r.shared, s.b)
	r.setSignIn(rules)
	return r.tell("give the sign-in rule of %s the account %s", rule.group, rule.account.name)
}

func (r *run) toggleSignIn(s step) bool {
	rules := slices.Clone(r.signIn)
	rule := &rules[s.a%len(rules)]
	rule.supervised = !rule.supervised
	r.setSignIn(rules)
	return r.tell("set supervised=%t in the sign-in rule of %s", rule.supervised, rule.group)
}

func groupsOf(n int) []string {
	return pick([][]string{{everyone}, {everyone}, {"engineering", everyone}, {"engineering", everyone}, {everyone, "platform"}, nil}, n)
}

func (r *run) changeGroupsBySignIn(s step) bool {
	e := pick(r.employees, s.a)
	e.groups = groupsOf(s.b)
	if s.c%3 == 0 {
		return r.signInToConsole(e) && r.tell("%s signs in to the console with the groups %v", e.name, e.groups)
	}
	r.tell("%s logs in with the groups %v", e.name, e.groups)
	return r.logIn(e)
}

// setSCIMUser makes SCIM manage an employee, and activates or deactivates them.
func (r *run) setSCIMUser(e *employee, isActive bool) bool {
	body := &access.SCIMUserBody{Human: e.id, UserName: e.subject, Active: isActive, Seen: r.p.nextIndex()}
	return r.change(r.p.Node, access.SCIMUser, body, func(ledger.EventResult) {
		e.provisioned = true
		switch {
		case !isActive && e.status == active:
			e.status = suspended
			e.deactivated = true
		case isActive && e.status == suspended && e.deactivated:
			e.status = active
			e.deactivated = false
		}
		if !isActive {
			e.endLogin()
		}
	}, nhi.Addendum{Data: []byte("{}")})
}

func (r *run) toggleBySCIM(s step) bool {
	e := pick(r.employees, s.a)
	isActive := e.deactivated
	return r.setSCIMUser(e, isActive) && r.tell("SCIM sets active=%t for %s", isActive, e.name)
}

func (r *run) changeGroupsBySCIM(s step) bool {
	e := pick(r.employees, s.a)
	if !e.provisioned && !r.setSCIMUser(e, true) {
		return false
	}
	r.require(r.p.Node, access.SCIMGroup, &access.SCIMGroupBody{Group: scimGroup, Name: "engineering", Seen: r.p.nextIndex()})
	e.groups = groupsOf(s.b)
	old := r.firstRule(e.rule)
	rule := r.firstRule(e.groups...)
	body := &access.SCIMMemberBody{
		Human: e.id, Group: scimGroup, Member: slices.Contains(e.groups, "engineering"),
		Subject: e.subject, Rule: rule.group, Groups: e.groups, Seen: r.p.nextIndex(),
	}
	done := r.change(r.p.Node, access.SCIMMember, body, func(ledger.EventResult) {
		if e.rule == rule.group || e.account == nil {
			e.rule = rule.group
			return
		}
		e.rule = rule.group
		if rule.group != "" {
			e.follow(rule)
		}
		if old.group == "" || rule.group == "" || old.supervised != rule.supervised {
			e.endLogin()
		}
	})
	return done && r.tell("SCIM gives %s the groups %v", e.name, e.groups)
}
