package team

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/signinrule"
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

// Differences describes what changes for a person who goes from one group's rule to another's, besides
// their supervision and budgets. path returns an account and those above it.
func (t *Tenant) Differences(fromGroup, toGroup string, path func(nhi.ID) []nhi.ID) (list []string) {
	from, to := t.rules.Find(fromGroup), t.rules.Find(toGroup)
	if from == nil || to == nil {
		return []string{"The sign-in rules have just changed. Reload the page."}
	}
	note := func(what, before, after string) {
		if before != after {
			list = append(list, fmt.Sprintf("Their %s change from %s to %s.", what, before, after))
		}
	}
	fromPath, toPath := path(from.Account), path(to.Account)
	for _, limit := range Limits {
		note(limit.Noun, t.listsAlong(limit, fromPath), t.listsAlong(limit, toPath))
	}
	note("agents' actions", strings.Join(signinrule.UnsupervisedScope(from), ", "), strings.Join(signinrule.UnsupervisedScope(to), ", "))
	note("roles", fmt.Sprint(from.Roles), fmt.Sprint(to.Roles))
	was, will := t.InEffect(from.Account), t.InEffect(to.Account)
	if will.OtherPrograms && !was.OtherPrograms {
		list = append(list, "They can then run other programs without supervision.")
	}
	if will.OwnLogin && !was.OwnLogin {
		list = append(list, "They then use their own logins, and no longer the gateway.")
	}
	var left []string
	for _, account := range fromPath {
		if !slices.Contains(toPath, account) {
			left = append(left, RulesLeftBehind(t.policy, account, to.Account)...)
		}
	}
	isList := func(id string) bool {
		return slices.ContainsFunc(Limits, func(limit *Limit) bool { return strings.HasPrefix(id, limit.prefix) })
	}
	if left = slices.DeleteFunc(left, isList); len(left) > 0 {
		list = append(list, "These rules name their team, and no longer apply to them: "+strings.Join(left, ", ")+".")
	}
	return list
}

// listsAlong describes the lists of a team and of those above it, which all apply.
func (t *Tenant) listsAlong(limit *Limit, path []nhi.ID) string {
	var lists []string
	for _, account := range path {
		if list := t.List(limit, account); list != nil {
			lists = append(lists, list.String())
		}
	}
	return cmp.Or(strings.Join(lists, ", within "), "all")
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
