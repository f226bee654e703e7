package rules

import (
	"encoding/binary"
	"slices"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/oversight/kind"
)

// The values of Need.Needs.
const (
	SecondPerson = "second person"
	Owner        = "owner" // the agent's owner confirms it alone
	Nobody       = "nobody"
	Refused      = "refused"
	Unknown      = "unknown" // the rules read something that the fixed call lacks
)

// Need is what a policy requires of one dangerous call.
type Need struct {
	Call    string   // in words, such as "Force-push"
	Command string   // such as "git push --force origin main"
	Needs   string   // SecondPerson, Owner, Nobody, Refused or Unknown
	Rules   []string // that ask, permit, refuse or fail to evaluate; sorted
}

// caller is what a policy can tell about an agent's team. The zero value means no team.
type caller struct {
	team        nhi.ID // zero also for a team that the policy does not name
	supervision string
}

// Needs evaluates a fixed set of dangerous calls for an agent of a team, outside a sandbox. A zero
// team means no team. No rule names the agent, its owner or its account, and the only account above
// that is the team's. The result says what the policy decides if a call reaches it, which the calls
// of a team whose supervision is off do not.
func (p *Policy) Needs(team nhi.ID, supervision string) []Need {
	var who caller
	if !team.IsZero() {
		if !callerteam.ValidSupervision(supervision) {
			return eachCall(func(*call) (string, []string) { return Unknown, nil })
		}
		who.supervision = supervision
		if p.namesID(team) {
			who.team = team
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.needs[who] == nil {
		p.needs[who] = eachCall(func(c *call) (string, []string) { return p.decide(p.request(who, c)) })
	}
	needs := slices.Clone(p.needs[who])
	for i := range needs {
		needs[i].Rules = slices.Clone(needs[i].Rules)
	}
	return needs
}

func eachCall(decide func(*call) (needs string, rules []string)) (all []Need) {
	for i := range calls {
		n := Need{Call: calls[i].name, Command: calls[i].command}
		n.Needs, n.Rules = decide(&calls[i])
		all = append(all, n)
	}
	return all
}

// namesID reports whether a rule names an identity, an account or its team.
func (p *Policy) namesID(id nhi.ID) bool {
	text := id.String()
	return p.named[text] || p.named["team/"+text]
}

// unnamedID returns an ID that no rule names, so that no rule can single out the fixed calls by it.
func (p *Policy) unnamedID(prefix byte) nhi.ID {
	id := nhi.ID{prefix}
	for n := uint32(1); p.namesID(id); n++ {
		binary.BigEndian.PutUint32(id[1:], n)
	}
	return id
}

// request returns what the server asks the policy about a call.
func (p *Policy) request(who caller, c *call) *authz.Request {
	req := &authz.Request{
		PrincipalType: authz.TypeAgent,
		Principal:     p.unnamedID(1).String(),
		Action:        operation,
		ResourceType:  authz.TypeAccount,
		Resource:      p.unnamedID(2).String(),
		Chain:         authz.Chain{Depth: 1, RootHuman: p.unnamedID(3).String()},
		Arguments:     c.arguments(),
	}
	if who.supervision != "" {
		if who.team.IsZero() {
			who.team = p.unnamedID(4)
		}
		req.Groups = callerteam.Team{Account: who.team, Supervision: who.supervision}.Groups()
		req.Accounts = []string{who.team.String()}
	}
	return req
}

// decide follows oversight.DecideAction and oversight.LeftToOwner.
func (p *Policy) decide(req *authz.Request) (needs string, rules []string) {
	for i := range p.totals {
		if t := &p.totals[i]; t.Counts(operation) && (t.Amount != "" || len(without(t.GroupBy, []string{"command"})) > 0) {
			return Unknown, []string{kind.TotalPolicy(t.Name)} // it denies a call that lacks those arguments
		}
	}
	d := p.engine.Decide(req, nil, nil, authz.Epochs{})
	switch {
	case len(d.Errors) > 0 || d.Invalid != "":
		return Unknown, d.Errors
	case d.Outcome == authz.Deny:
		return Refused, d.Policies
	case d.Outcome == authz.Allow:
		return Nobody, d.Policies
	}
	asksOwner := func(id string) bool { return p.rule(id).asksOwner }
	if others := slices.DeleteFunc(slices.Clone(d.Policies), asksOwner); len(others) > 0 {
		return SecondPerson, others
	}
	return Owner, d.Policies
}
