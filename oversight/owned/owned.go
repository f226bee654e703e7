// Package owned finds the delegations, agents and accounts that belong to a person, and those
// of the teams that the person manages. They are what the member role can see.
package owned

import (
	"bytes"
	"math"
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
)

// Set is what belongs to one person. It includes what ended delegations covered, because the
// person can still read that history.
type Set struct {
	Person nhi.ID
	Links  map[nhi.LinkID]bool // of the chains that start at the person
	Agents map[nhi.ID]bool
	// Accounts are those that the person's delegations name. Parents are the accounts that are or
	// were above them.
	Accounts, Parents map[nhi.ID]bool

	// The links that are valid now, and the accounts that they name. An account that has passed to
	// another owner is not among them.
	LiveLinks    []nhi.LinkID
	BudgetLinks  []nhi.LinkID // those of LiveLinks that set a limit
	LiveAccounts map[nhi.ID]bool

	root  nhi.ID // the tenant's root account
	teams teams  // set only by LoadVisible
}

// Load returns what belongs to a person at a time in ns.
func Load(v ledger.View, person nhi.ID, now int64) *Set {
	s := &Set{
		Person: person, root: v.Tenant().ID, Links: make(map[nhi.LinkID]bool), Agents: make(map[nhi.ID]bool),
		Accounts: make(map[nhi.ID]bool), Parents: make(map[nhi.ID]bool), LiveAccounts: make(map[nhi.ID]bool),
	}
	rv := ledger.RegistryView(v)
	for queue := rootLinks(v, person); len(queue) > 0; queue = queue[1:] {
		if record, err := registry.ResolveLink(rv, queue[0], v.NextIndex()); err == nil {
			s.add(v, record, now)
			queue = append(queue, registry.LinksUnder(rv, record.ID, nhi.LinkID{}, math.MaxInt)...)
		}
	}
	return s
}

// linksContaining returns the links whose rows contain some bytes. Links are not indexed by issuer or
// account, and a scan is much cheaper than decoding them all.
func linksContaining(v ledger.View, part []byte) (candidates []nhi.LinkID) {
	ledger.RegistryView(v).Scan(registry.TableLink, nil, nil, false, func(key, value []byte) bool {
		if bytes.Contains(value, part) {
			candidates = append(candidates, nhi.LinkID(key))
		}
		return true
	})
	return candidates
}

// rootLinks returns the root links that a person issued.
func rootLinks(v ledger.View, person nhi.ID) (roots []nhi.LinkID) {
	rv := ledger.RegistryView(v)
	for _, id := range linksContaining(v, person[:]) {
		if r, err := registry.ResolveLink(rv, id, v.NextIndex()); err == nil && r.Link.Parent.IsZero() && r.Link.Issuer == person {
			roots = append(roots, id)
		}
	}
	return roots
}

func (s *Set) add(v ledger.View, record *registry.LinkRecord, now int64) {
	chain, err := registry.ResolveChain(ledger.RegistryView(v), record.ID, v.NextIndex())
	live := err == nil && chain.Live(now) == nil
	if s.Links[record.ID] = true; live {
		s.LiveLinks = append(s.LiveLinks, record.ID)
	}
	if live && len(record.Link.Budgets) > 0 {
		s.BudgetLinks = append(s.BudgetLinks, record.ID)
	}
	if oversight.ConfersOwnership(v, record.Link) {
		s.Agents[record.Link.Subject] = true
	}
	for _, scope := range record.Link.Scopes {
		account, ok := scopeAccount(scope)
		if !ok {
			continue
		}
		path, moved, exists := meter.PathAt(v, account, v.NextIndex())
		if !exists {
			continue
		}
		for moved > 0 { // cost reports name the teams that had the account before
			var former []nhi.ID
			former, moved, _ = meter.PathAt(v, account, moved-1)
			path = append(path, former...)
		}
		if s.Accounts[account] = true; live {
			s.LiveAccounts[account] = true
		}
		for _, parent := range path[1:] {
			s.Parents[parent] = true
		}
	}
}

// scopeAccount returns the account that a scope names.
func scopeAccount(scope registry.Scope) (nhi.ID, bool) {
	text, named := strings.CutPrefix(scope.Resource, "account:")
	account, err := nhi.ParseID(text)
	if !named || err != nil {
		return nhi.ID{}, false
	}
	return account, true
}

// Owners returns the roots of the valid delegations that let an agent spend at exactly this account.
func Owners(v ledger.View, account nhi.ID, now int64) (owners []nhi.ID) {
	rv, resource := ledger.RegistryView(v), "account:"+account.String()
	for _, id := range linksContaining(v, []byte(resource)) {
		chain, err := registry.ResolveChain(rv, id, v.NextIndex())
		if err != nil || chain.Live(now) != nil || slices.Contains(owners, chain.Root) {
			continue
		}
		link := chain.Links[len(chain.Links)-1]
		if oversight.ConfersOwnership(v, link) && slices.ContainsFunc(link.Scopes, func(s registry.Scope) bool { return s.Resource == resource }) {
			owners = append(owners, chain.Root)
		}
	}
	return owners
}

// CanName reports whether the person may see the name of an identity or an account.
func (s *Set) CanName(id nhi.ID) bool {
	return id == s.Person || s.Agents[id] || s.Accounts[id] || s.Parents[id] || s.teams.issuers[id]
}

// HasLink reports whether a link's chain starts at a person, even if it is no longer valid.
func HasLink(v ledger.View, person nhi.ID, link nhi.LinkID) bool {
	chain, err := registry.Walk(ledger.RegistryView(v), link, v.NextIndex())
	return err == nil && chain[0].Link.Issuer == person
}
