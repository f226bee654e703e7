package erasure

import (
	"fmt"
	"math"
	"slices"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/control"
)

// maxMembers bounds the work of one step of an erasure.
const maxMembers = 10_000

// subject is one person, agent, account or customer, with the IDs that are part of it.
type subject struct {
	view     ledger.View
	class    class
	customer bool
	members  []nhi.ID
	has      map[nhi.ID]bool
	tooLarge bool

	workloads map[nhi.ID]bool       // agents that were ever bound; nil until it is needed
	people    map[nhi.LinkID]nhi.ID // results of actsFor
}

// Select is the ledger's Kind.Select.
func Select(v ledger.View, id nhi.ID) ledger.Selection { return newSubject(v, id) }

func newSubject(v ledger.View, id nhi.ID) *subject {
	s := &subject{view: v, class: accounts, has: make(map[nhi.ID]bool), people: make(map[nhi.LinkID]nhi.ID)}
	s.add(id)
	identities := ledger.RegistryView(v)
	identity, err := registry.ResolveIdentity(identities, id, v.NextIndex())
	switch {
	case err != nil:
		s.addCustomer(id)
	case identity.Type == registry.Human:
		s.class = people
		for _, human := range append([]nhi.ID{id}, registry.Joined(identities, id)...) {
			person := signin.GetPerson(v, human)
			s.add(human, person.Agent, person.Account)
		}
	default:
		s.class = agents
	}
	return s
}

func (s *subject) add(ids ...nhi.ID) {
	for _, id := range ids {
		if !id.IsZero() && !s.has[id] {
			s.has[id], s.members = true, append(s.members, id)
		}
	}
}

// addCustomer adds a customer and its accounts, if an ID is the customer's or that of its own account.
func (s *subject) addCustomer(id nhi.ID) {
	payer, _ := customer.PayerOf(s.view, id, versions.Latest)
	if payer.Customer.IsZero() {
		payer.Customer = id
	}
	c, _, ok := customer.LookupCustomer(s.view, payer.Customer, versions.Latest)
	if !ok || id != c.ID && id != c.Account {
		return
	}
	s.customer = true
	s.add(c.ID)
	if c.Account == s.view.Tenant().ID { // everybody's accounts are below it
		return
	}
	for todo := []nhi.ID{c.Account}; len(todo) > 0 && !s.tooLarge; todo = todo[1:] {
		s.add(todo[0])
		children := meter.Children(s.view, todo[0], maxMembers+1)
		todo = append(todo, slices.DeleteFunc(children, func(child nhi.ID) bool { return s.isOtherSubject(child, c.ID) })...)
		s.tooLarge = len(s.members)+len(todo) > maxMembers
	}
}

// isOtherSubject reports whether an account below a customer's is a person's or another customer's.
func (s *subject) isOtherSubject(id, payer nhi.ID) bool {
	account, _ := meter.LookupAccount(s.view, id)
	p, _ := customer.PayerOf(s.view, id, versions.Latest)
	return account.Type == kind.AccountType || account.Type == subaccount.AccountType || p.Customer != payer
}

func (s *subject) hasAny(ids ...nhi.ID) bool {
	return slices.ContainsFunc(ids, func(id nhi.ID) bool { return s.has[id] })
}

// actsFor returns the person at the root of a delegation. It is zero for a workload, which works for
// the company, whoever owns it.
func (s *subject) actsFor(link nhi.LinkID) nhi.ID {
	person, known := s.people[link]
	if known {
		return person
	}
	if links, err := registry.Walk(ledger.RegistryView(s.view), link, s.view.NextIndex()); err == nil && !s.isWorkload(links[0].Link.Subject) {
		person = links[0].Link.Issuer
	}
	s.people[link] = person
	return person
}

func (s *subject) isWorkload(agent nhi.ID) bool {
	if s.workloads == nil {
		s.workloads = make(map[nhi.ID]bool)
		for _, index := range ledger.IndexesOfKind(s.view, workload.KindBind, 0, math.MaxInt) {
			var b workload.BindBody
			if e, ok := s.load(index); ok && e.Outcome.Code.Accepted() && canon.Unmarshal(e.body, &b) == nil {
				s.workloads[b.Agent] = true
			}
		}
	}
	return s.workloads[agent]
}

// isCustomerAccount reports whether an account stands for a customer, and not for a part of the company.
func (s *subject) isCustomerAccount(id nhi.ID) bool {
	account, _ := meter.LookupAccount(s.view, id)
	payer, _ := customer.PayerOf(s.view, id, versions.Latest)
	return account.Type == subaccount.AccountType || payer.Account == id && id != s.view.Tenant().ID
}

// load returns false for an event that was pruned.
func (s *subject) load(index uint64) (event, bool) {
	leaf, ok := s.view.Leaf(index)
	if !ok {
		return event{}, false
	}
	ev, err := nhi.DecodeEvent(leaf.Event)
	if err != nil {
		return event{}, false
	}
	return event{leaf, ev.Body}, true
}

// Members implements ledger.Selection.
func (s *subject) Members() []nhi.ID { return s.members }

// Kinds implements ledger.Selection.
func (s *subject) Kinds() (kinds []string) {
	for i := range rules {
		if rules[i].unindexed&s.class != 0 {
			kinds = append(kinds, rules[i].kinds...)
		}
	}
	if s.view.Active() < level.Unobserved { // another kind would change the steps of an erasure
		kinds = slices.DeleteFunc(kinds, func(name string) bool { return name == control.KindUnchecked })
	}
	return kinds
}

// Covers implements ledger.Selection.
func (s *subject) Covers(leaf ledger.Recorded, ev *nhi.Event) bool {
	r := ruleOf[leaf.Kind]
	return r != nil && r.isAbout(s, event{leaf, ev.Body})
}

// Check implements ledger.Selection.
func (s *subject) Check() error {
	if s.tooLarge {
		return fmt.Errorf("the customer has more than %d accounts; erase some as subjects of their own, and move them to another parent", maxMembers)
	}
	if s.class != people {
		return nil
	}
	for _, index := range ledger.IndexesOfKind(s.view, workload.KindStarters, 0, math.MaxInt) {
		var b workload.StartersBody
		e, ok := s.load(index)
		if !ok || canon.Unmarshal(e.body, &b) != nil || !s.hasAny(b.People...) || ledger.AddendaErased(s.view, index) {
			continue
		}
		if _, bound := workload.Get(s.view, b.Name); bound && workload.GetStarters(s.view, b.Name).Index == index {
			return fmt.Errorf("the workload %q lists the person with other CI users; remove the person from its starters in the set-up file, or with `creto workload starters`", b.Name)
		}
	}
	return nil
}
