package team

import (
	"errors"
	"slices"

	access "github.com/creto-systems/creto/internal/access/kind"
	"github.com/creto-systems/creto/nhi"
)

// Reorder returns the sign-in rules with that of a group directly before another's, or last if before
// is empty.
func Reorder(rules *access.RulesBody, group, before string) (*access.RulesBody, error) {
	moved := rules.Find(group)
	if moved == nil || before != "" && rules.Find(before) == nil {
		return nil, errors.New("the group has no sign-in rule; reload the page")
	}
	next := *rules
	if group == before {
		return &next, nil
	}
	next.Rules = slices.DeleteFunc(slices.Clone(rules.Rules), func(r access.Rule) bool { return r.Group == group })
	at := len(next.Rules)
	if before != "" {
		at = slices.IndexFunc(next.Rules, func(r access.Rule) bool { return r.Group == before })
	}
	next.Rules = slices.Insert(next.Rules, at, *moved)
	return &next, nil
}

// A Move is a change from the sign-in rule of one group to that of another.
type Move struct{ From, To string }

// Moves returns the people whose rule changes with the order, given everybody's groups.
func Moves(old, next *access.RulesBody, groups map[nhi.ID][]string) map[Move][]nhi.ID {
	moves := make(map[Move][]nhi.ID)
	for person, theirs := range groups {
		from, to := old.Match(theirs), next.Match(theirs)
		if from != nil && to != nil && from.Group != to.Group {
			move := Move{from.Group, to.Group}
			moves[move] = append(moves[move], person)
		}
	}
	return moves
}

// KeptElsewhere counts the people who have a group of a team, but whom an earlier rule puts in another.
func KeptElsewhere(rules *access.RulesBody, account nhi.ID, groups map[nhi.ID][]string) (n int) {
	for _, theirs := range groups {
		belongs := func(r access.Rule) bool { return r.Account == account && slices.Contains(theirs, r.Group) }
		if slices.ContainsFunc(rules.Rules, belongs) && rules.Match(theirs).Account != account {
			n++
		}
	}
	return n
}
