package lost

import (
	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/restorelog"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// signIns follows the sign-in rules and people of a branch. A rule decides the parent of a personal
// account, which no event names.
type signIns struct {
	rules  *access.RulesBody // nil while they are those of the restored state
	people map[nhi.ID]*signin.Person
	last   map[nhi.ID]signIn // of each person
}

func newSignIns() signIns {
	return signIns{people: make(map[nhi.ID]*signin.Person), last: make(map[nhi.ID]signIn)}
}

// signIn is an event that has linked a person to their account at the identity provider.
type signIn struct {
	*entry
	subject nhi.Digest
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
		if earlier := r.branch.signIns.last[b.Human]; len(x.addenda) > 0 || earlier.subject != b.Subject { // keep the one with the name
			r.branch.signIns.last[b.Human] = signIn{x, b.Subject}
		}
	case *access.SCIMMemberBody:
		if _, seen := r.branch.signIns.last[b.Human]; !seen && b.Subject != (nhi.Digest{}) {
			r.branch.signIns.last[b.Human] = signIn{x.withoutAddenda(), b.Subject}
		}
		if p := r.person(b.Human); b.Subject != (nhi.Digest{}) && p.Rule != b.Rule {
			p.Rule = b.Rule
			return r.followRule(x, p)
		}
	case *access.AgentBody:
		p := r.person(b.Human)
		if p.Account.IsZero() {
			p.Account, r.branch.accounts.created[b.Account] = b.Account, creation{x.withoutAddenda(), access.AccountType}
			if err := r.recordPersonalAgent(x, b); err != nil {
				return err
			}
		}
		return r.followRule(x, p)
	case *access.TokenBody:
		return r.followRule(x, r.person(b.Human))
	}
	return nil
}

// recordPersonalAgent creates a person's first agent again, with its account and budgets. Their next
// sign-in would otherwise get budgets of which nothing is spent. The ledger refuses it if the restore
// has undone the person's rule, and their usage then goes to the nearest account that exists.
func (r *Recorder) recordPersonalAgent(x *entry, b *access.AgentBody) error {
	hasRule := signin.Rules(r.restored).Find(signin.GetPerson(r.restored, b.Human).Rule) != nil
	if last, ok := r.branch.signIns.last[b.Human]; ok && !hasRule {
		// Groups can grant rights, so they wait for the next sign-in.
		person := access.PersonBody{
			Human: b.Human, Subject: last.subject, Rule: r.person(b.Human).Rule, Groups: people.Get(r.restored, b.Human).ClaimedGroups,
		}
		if err := r.recordIdentity(last.entry, b.Human, &person); err != nil {
			return err
		}
	}
	return r.recordIdentity(x, b.Agent, b)
}

func (r *Recorder) recordIdentity(x *entry, id nhi.ID, body access.Body) error {
	ev := restorelog.Event{Event: x.signed, Addenda: x.addenda}
	ev.Kind, ev.Body = body.Kind(), canon.MustMarshal(body)
	return r.record(x, ev, func(refusal string) { r.created[id] = r.created[id] || refusal == "" })
}

// Has reports whether the new log has an identity: the backup has it, or the Recorder has created it again.
func (r *Recorder) Has(id nhi.ID) bool {
	_, inBackup := ledger.LostUsageSender(r.restored, id)
	return inBackup || r.created[id]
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
