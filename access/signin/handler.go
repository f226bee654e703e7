package signin

import (
	"fmt"
	"slices"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
)

type handler struct{ meter *meter.Meter }

// Kinds returns the event kinds of sign-in.
func Kinds(m *meter.Meter) []ledger.Kind {
	var kinds []ledger.Kind
	for _, name := range []string{
		kind.Rules, kind.Person, kind.Agent, kind.Token, kind.SignOut, kind.EndLogin, kind.GroupRoles, kind.RoleToken,
		kind.AcceptAgent, kind.SenderToken,
	} {
		k := ledger.Kind{
			Name: name, Since: level.Access, Handler: handler{m}, InApply: true, Nodes: name != kind.Rules, DiscardRefused: true, Check: checkBody,
			Hold: checkLevel,
		}
		switch name {
		case kind.Agent:
			k.About = namesOf
		case kind.EndLogin:
			k.Since = level.Leavers
		case kind.GroupRoles:
			k.Since, k.Nodes = level.ReadingRoles, false
		case kind.RoleToken:
			k.Since = level.ReadingRoles
		case kind.AcceptAgent:
			k.Since = level.MCPAuthority
		case kind.SenderToken:
			k.Since = level.ChangeRequests
		}
		kinds = append(kinds, k)
	}
	return kinds
}

func checkBody(ev *nhi.Event) error {
	_, err := kind.Decode(ev.Kind, ev.Body)
	return err
}

func (handler) Name() string { return "signin" }

func (h handler) Tables() []ledger.Table {
	tables := slices.Concat([]ledger.Table{TableSignIn}, h.meter.Tables(), people.Tables())
	for _, t := range registry.Tables() {
		tables = append(tables, ledger.Table(t))
	}
	return tables
}

// Expire deletes a token, an ended login or an unused MCP client, or revokes a refused person's access.
func (handler) Expire(v ledger.View, t ledger.Timer, at ledger.Stamp) ledger.Decision {
	switch t.Name {
	case timerLogin:
		return ledger.Decision{Writes: []ledger.Write{{Table: TableSignIn, Key: t.Ref, Delete: true}}}
	case timerRefusal:
		return expireRefusal(v, t, at)
	case timerClient:
		return expireClient(v, t, at)
	}
	return ledger.Decision{Writes: ledger.RegistryWrites(registry.DeleteShortToken(ledger.RegistryView(v), nhi.Digest(t.Ref))...)}
}

func (h handler) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	body, err := kind.Decode(ev.Kind, ev.Body)
	if err != nil || aboveLevel(v, body) {
		return refuse(verify.OutcomeInvalid, "the body is invalid")
	}
	switch b := body.(type) {
	case *kind.RulesBody:
		return setRules(v, ev, at.Time, b)
	case *kind.GroupRolesBody:
		return setGroupRoles(v, ev, b)
	}
	if !ev.SignerSystem || ev.Signer.Role != registry.RoleVoter {
		return refuse(verify.OutcomeUnauthorized, "only a server can record a sign-in")
	}
	switch b := body.(type) {
	case *kind.PersonBody:
		return setPerson(v, ev, at, b)
	case *kind.AgentBody:
		return h.createAgent(v, ev, at, b)
	case *kind.TokenBody:
		return h.issuePersonalToken(v, ev, at, b)
	case *kind.RoleTokenBody:
		return issueRoleToken(v, at, b)
	case *kind.SenderTokenBody:
		return issueRoleToken(v, at, &kind.RoleTokenBody{Human: b.Human, Token: b.Token, Roles: b.Roles().Roles()})
	case *kind.AcceptAgentBody:
		return acceptAgent(v, b)
	case *kind.EndLoginBody:
		return endLogin(v, ev, at, b)
	case *kind.SignOutBody:
		return ledger.Decision{Writes: ledger.RegistryWrites(registry.EndShortToken(ledger.RegistryEnv(v, at.Time), b.Token)...)}
	}
	return refuse(verify.OutcomeInvalid, "the body is invalid")
}

func refuse(code verify.OutcomeCode, hint string) ledger.Decision { return meter.Refuse(code, hint) }

func setRules(v ledger.View, ev *ledger.Event, at int64, b *kind.RulesBody) ledger.Decision {
	if !ledger.ByTenantAdmin(v, ev) {
		return refuse(verify.OutcomeUnauthorized, "only the authority can set sign-in rules, or a tenant admin after `creto tenant set --delegated-admin`")
	}
	if b.Base != (nhi.Digest{}) && b.Base != Rules(v).Version() {
		return refuse(verify.OutcomeConflict, "somebody changed the sign-in rules after you read them; review them and try again")
	}
	b.Base = nhi.Digest{}
	for i := range b.Rules {
		if NeedsBudget(v, b.Rules[i].Account) {
			return refuse(verify.OutcomeInvalid, fmt.Sprintf("the account of rule %d needs a budget of its own that blocks", i+1))
		}
	}
	writes := mergeOrder(v, ev, at, b)
	return ledger.Decision{Writes: append(writes, setRow(rulesKey, b))}
}

// NeedsBudget reports whether new rules are refused because they have an account without a budget. From
// level 9, an account that has lost its budget can keep its rules, so that it blocks no other team's
// change. Its people get no token meanwhile.
func NeedsBudget(v ledger.View, account nhi.ID) bool {
	hasRule := func(r kind.Rule) bool { return r.Account == account }
	return !admitsMembers(v, account) && (v.Active() < level.Upstreams || !slices.ContainsFunc(Rules(v).Rules, hasRule))
}

// admitsMembers reports whether an account's model calls are limited: by its budget, or because it is
// a team with own logins, whose calls are refused without one.
func admitsMembers(v ledger.View, account nhi.ID) bool {
	if meter.HasBudget(v, account) {
		return true
	}
	team := oversight.TeamOf(v, account)
	return team != nil && team.OwnLogin
}

const noRule = "none of your groups has a sign-in rule; ask a tenant admin to add one"

// ruleOf returns the rule under which an active person gets a personal agent or a token.
func ruleOf(v ledger.View, human nhi.ID) (*Person, *kind.Rule, *ledger.Decision) {
	p := GetPerson(v, human)
	rule := Rules(v).Find(p.Rule)
	switch {
	case !people.Active(v, human):
		return nil, nil, new(refuse(verify.OutcomeUnauthorized, inactive))
	case rule == nil:
		return nil, nil, new(refuse(verify.OutcomeUnauthorized, noRule))
	case !admitsMembers(v, rule.Account):
		return nil, nil, new(refuse(verify.OutcomeUnauthorized, "the account of your sign-in rule has no budget; ask a tenant admin to set one"))
	}
	return p, rule, nil
}
