package lost

import (
	"slices"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/restorelog"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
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
	return slices.Contains([]string{access.Rules, access.Person, access.SCIMLink, access.SCIMMember, access.Agent, access.Token, access.SignOut}, name)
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
	if x.Leaf.Kind == access.SCIMLink || x.Leaf.Kind == access.SCIMMember {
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
	case *access.SCIMLinkBody: // the first sign-in of a provisioned person
		if r.Has(b.Human) && people.Get(r.restored, b.Human).Subject == (nhi.Digest{}) {
			return r.recordSignIn(x, b.Human, b)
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
		if err := r.recordDelegation(x, b); err != nil {
			return err
		}
		return r.followRule(x, r.person(b.Human))
	case *access.SignOutBody:
		if _, err := registry.ResolveToken(ledger.RegistryView(r.restored), b.Token, r.restored.NextIndex()); err == nil {
			return r.queue(x, restorelog.Event{Event: x.signed}, nil)
		}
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
		if err := r.recordSignIn(last.entry, b.Human, &person); err != nil {
			return err
		}
	}
	err := r.recordSignIn(x, b.Agent, b)
	r.created[b.Account] = r.created[b.Agent]
	return err
}

// recordDelegation gives a personal agent that has none a delegation, by which usage belongs to a
// person. Only a token creates one, so it records a token that nobody has.
func (r *Recorder) recordDelegation(x *entry, b *access.TokenBody) error {
	if link, err := r.newestLink(b.Agent); err != nil || !link.IsZero() || !r.Has(b.Agent) {
		return err
	}
	unusable := access.TokenBody{Human: b.Human, Agent: b.Agent, Token: b.Token, Provider: b.Provider, Device: b.Device}
	unusable.Token[0]++
	return r.recordSignIn(x.withoutAddenda(), b.Agent, &unusable)
}

// newestLink returns the newest delegation to an identity in the new log, or zero.
func (r *Recorder) newestLink(id nhi.ID) (link nhi.LinkID, _ error) {
	v, err := r.view()
	if err != nil {
		return link, err
	}
	if links := registry.NewestLinksTo(ledger.RegistryView(v), id, 1); len(links) > 0 {
		link = links[0]
	}
	return link, nil
}

// replaceLostLink puts an event under its sender's newest delegation if the restore has lost its own.
func (r *Recorder) replaceLostLink(ev *nhi.Event) (err error) {
	if !ev.Link.IsZero() && !hasLink(r.restored, ev.Link) {
		ev.Link, err = r.newestLink(ev.Agent)
	}
	return err
}

func hasLink(v ledger.View, id nhi.LinkID) bool {
	_, err := registry.ResolveLink(ledger.RegistryView(v), id, v.NextIndex())
	return err == nil
}

// recordSignIn records a node's event about an identity.
func (r *Recorder) recordSignIn(x *entry, id nhi.ID, body access.Body) error {
	ev := restorelog.Event{Event: x.signed, Addenda: x.addenda}
	ev.ID, ev.Kind, ev.Body = newID(x.Leaf, 0), body.Kind(), canon.MustMarshal(body) // a move can need the event's own ID
	return r.record(x, ev, func(refusal string) { r.created[id] = r.created[id] || refusal == "" })
}

// Created returns the identities and accounts that the Recorder has created again. It keeps adding to the map.
func (r *Recorder) Created() map[nhi.ID]bool { return r.created }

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
