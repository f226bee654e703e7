package owned

import (
	"bytes"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
)

// teams is what a person sees as a manager. Its zero value has nothing.
type teams struct {
	accounts map[nhi.ID]membership
	links    map[nhi.LinkID]membership // that name one of the accounts
	agents   map[nhi.ID]nhi.ID         // the team of each subject of those links
	issuers  map[nhi.ID]bool           // in the chains of those links
}

// membership places an account in a team that the person manages.
type membership struct {
	team   nhi.ID
	since  uint64 // the log index of the account's move into the team, or 0
	others bool   // the account is not the team's, and limits none of the person's agents
}

// LoadVisible is Load with the teams that the person manages. It adds their accounts and agents to the
// set, but not their links: a manager cannot read what other people's agents sent.
func LoadVisible(v ledger.View, person nhi.ID, now int64) *Set {
	s, managed := Load(v, person, now), ManagedTeams(v, person)
	if len(managed) == 0 {
		return s
	}
	s.teams = teams{
		accounts: make(map[nhi.ID]membership), links: make(map[nhi.LinkID]membership),
		agents: make(map[nhi.ID]nhi.ID), issuers: make(map[nhi.ID]bool),
	}
	for _, team := range managed {
		path, _ := meter.Path(v, team, nil)
		if slices.ContainsFunc(path[1:], func(id nhi.ID) bool { return slices.Contains(managed, id) }) {
			continue // it is added with the team above it
		}
		s.addTeamAccounts(v, team)
		for _, parent := range path[1:] {
			s.Parents[parent] = true
		}
	}
	s.addTeamLinks(v)
	return s
}

// ManagedTeams returns the open accounts that a person manages.
func ManagedTeams(v ledger.View, person nhi.ID) []nhi.ID {
	return slices.DeleteFunc(oversight.ManagedBy(v, person), func(id nhi.ID) bool {
		account, ok := meter.LookupAccount(v, id)
		return !ok || account.Closed != 0
	})
}

// addTeamAccounts adds a team and the accounts below it.
func (s *Set) addTeamAccounts(v ledger.View, team nhi.ID) {
	for queue := []nhi.ID{team}; len(queue) > 0; queue = queue[1:] {
		id := queue[0]
		others := id != team && !s.LiveAccounts[id] && !s.Parents[id]
		s.teams.accounts[id] = membership{team, joinedAt(v, id, team), others}
		s.Accounts[id], s.LiveAccounts[id] = true, true
		v.Scan(meter.TableChild, id[:], nil, false, func(key, _ []byte) bool {
			queue = append(queue, nhi.ID(key[len(id):])) // the key is the parent and then the child
			return true
		})
	}
}

// joinedAt returns the log index at which an account last moved into a team, or 0 if it never did.
func joinedAt(v ledger.View, account, team nhi.ID) uint64 {
	_, moved, _ := meter.PathAt(v, account, v.NextIndex())
	for moved > 0 {
		before, earlier, _ := meter.PathAt(v, account, moved-1)
		if !slices.Contains(before, team) {
			break
		}
		moved = earlier
	}
	return moved
}

// addTeamLinks adds the delegations that name an account of the teams. Like linksContaining, it
// decodes only the rows that mention one.
func (s *Set) addTeamLinks(v ledger.View) {
	byText := make(map[string]nhi.ID)
	for id := range s.teams.accounts {
		byText[id.String()] = id
	}
	var candidates []nhi.LinkID
	rv, size := ledger.RegistryView(v), len(s.Person.String())
	rv.Scan(registry.TableLink, nil, nil, false, func(key, value []byte) bool {
		for part := range bytes.SplitSeq(value, []byte("account:")) {
			if _, ok := byText[string(part[:min(size, len(part))])]; ok {
				candidates = append(candidates, nhi.LinkID(key))
				break
			}
		}
		return true
	})
	for _, id := range candidates {
		if chain, err := registry.Walk(rv, id, v.NextIndex()); err == nil && !s.Links[id] {
			s.addTeamLink(v, chain)
		}
	}
}

// addTeamLink adds the last link of a chain, if one of its scopes names an account of the teams.
func (s *Set) addTeamLink(v ledger.View, chain []*registry.LinkRecord) {
	last := chain[len(chain)-1]
	for _, scope := range last.Link.Scopes {
		account, _ := scopeAccount(scope)
		in, ok := s.teams.accounts[account]
		if !ok {
			continue
		}
		s.teams.links[last.ID] = in
		if len(last.Link.Budgets) > 0 {
			s.BudgetLinks = append(s.BudgetLinks, last.ID)
		}
		if oversight.ConfersOwnership(v, last.Link) {
			s.Agents[last.Link.Subject], s.teams.agents[last.Link.Subject] = true, in.team
		}
		for _, record := range chain {
			s.teams.issuers[record.Link.Issuer] = true
		}
		return
	}
}

// IsManager reports whether the set has a team.
func (s *Set) IsManager() bool { return len(s.teams.accounts) > 0 }

// InTeam reports whether an account is one of the teams, or is below one.
func (s *Set) InTeam(account nhi.ID) bool {
	_, ok := s.teams.accounts[account]
	return ok
}

// OnlyManages reports whether an account is below one of the teams and is other people's.
func (s *Set) OnlyManages(account nhi.ID) bool { return s.teams.accounts[account].others }

// SeesLink reports whether a link is the person's, or names an account of their teams.
func (s *Set) SeesLink(link nhi.LinkID) bool {
	_, ok := s.teams.links[link]
	return ok || s.Links[link]
}

// TeamOf returns the team of another person's link, or else of their agent. It is zero if neither is
// in a team that the person manages.
func (s *Set) TeamOf(agent nhi.ID, link nhi.LinkID) nhi.ID {
	if !link.IsZero() {
		return s.teams.links[link].team
	}
	return s.teams.agents[agent]
}

// TeamRecord reports whether the event at an index belongs to one of the teams, by its account or,
// if it is charged to none, by its link. What an account did before it joined does not.
func (s *Set) TeamRecord(index uint64, account nhi.ID, link nhi.LinkID) bool {
	in, ok := s.teams.accounts[account]
	if account.IsZero() || account == s.root {
		in, ok = s.teams.links[link]
	}
	return ok && index >= in.since
}
