package lost

import (
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/nhi"
)

// signIns follows the sign-in rules and people of a branch. A rule decides the parent of a personal
// account, which no event names.
type signIns struct {
	rules  *access.RulesBody // nil while they are those of the restored state
	people map[nhi.ID]*signin.Person
}

func isAboutSignIn(name string) bool {
	return name == access.Rules || name == access.Person || name == access.SCIMMember || name == access.Agent || name == access.Token
}

// person returns what the branch has recorded about a human.
func (r *Recorder) person(human nhi.ID) *signin.Person {
	people := r.branch.signIns.people
	if people[human] == nil {
		people[human] = signin.GetPerson(r.restored, human)
	}
	return people[human]
}

// addSignIn notes how an event creates or moves a personal account.
func (r *Recorder) addSignIn(x *entry) error {
	decode := access.Decode
	if x.Leaf.Kind == access.SCIMMember {
		decode = access.DecodeSCIM
	}
	body, err := decode(x.Leaf.Kind, x.signed.Body)
	if err != nil {
		return err
	}
	switch b := body.(type) {
	case *access.RulesBody:
		r.branch.signIns.rules = b
	case *access.PersonBody:
		r.person(b.Human).Rule = b.Rule
	case *access.SCIMMemberBody:
		if p := r.person(b.Human); b.Subject != (nhi.Digest{}) && p.Rule != b.Rule {
			p.Rule = b.Rule
			return r.followRule(x, p)
		}
	case *access.AgentBody:
		p := r.person(b.Human)
		if p.Account.IsZero() {
			p.Account, r.branch.accounts.created[b.Account] = b.Account, creation{x.withoutAddenda(), access.AccountType}
		}
		return r.followRule(x, p)
	case *access.TokenBody:
		return r.followRule(x, r.person(b.Human))
	}
	return nil
}

// followRule puts a person's account below that of their rule.
func (r *Recorder) followRule(x *entry, p *signin.Person) error {
	rules := r.branch.signIns.rules
	if rules == nil {
		rules = signin.Rules(r.restored)
	}
	rule := rules.Find(p.Rule)
	if rule == nil || p.Account.IsZero() || p.Parent == rule.Account {
		return nil
	}
	p.Parent = rule.Account
	return r.move(x.withoutAddenda(), p.Account, rule.Account)
}

// withoutAddenda returns a sign-in for an event that only creates or moves its account.
func (x *entry) withoutAddenda() *entry {
	bare := *x
	bare.addenda = nil
	return &bare
}
