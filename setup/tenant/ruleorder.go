package tenant

import (
	"slices"
	"strings"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/nhi"
)

// ruleOrder is the order of the accounts that have sign-in rules, in the cluster or in the file.
type ruleOrder struct {
	accounts    []nhi.ID // the file's teams follow its order, and the others keep their places
	withoutFile []nhi.ID // the stored order, with the file's new teams

	changedInFile  bool // since the last run
	changedOutside bool // since the last run, and to another order than the file has
}

// mergeOrder takes the file's order at the last run, the stored one and the file's.
func mergeOrder(base, stored, file []nhi.ID) ruleOrder {
	reordered := slices.Clone(stored)
	rest := common(file, stored)
	for i, id := range stored {
		if slices.Contains(file, id) {
			reordered[i], rest = rest[0], rest[1:]
		}
	}
	return ruleOrder{
		accounts:       withNew(reordered, file),
		withoutFile:    withNew(stored, file),
		changedInFile:  !sameSequence(base, file),
		changedOutside: !sameSequence(common(base, file), stored) && !sameSequence(stored, file),
	}
}

// withNew adds each new team of the file before the first that follows it there, or else at the end.
// It passes no team that precedes it in the file.
func withNew(order, file []nhi.ID) []nhi.ID {
	order = slices.Clone(order)
	for i, id := range file {
		if slices.Contains(order, id) {
			continue
		}
		at := len(order)
		if next := slices.IndexFunc(order, func(other nhi.ID) bool { return slices.Contains(file[i:], other) }); next >= 0 {
			at = next
		}
		for _, earlier := range file[:i] {
			at = max(at, slices.Index(order, earlier)+1)
		}
		order = slices.Insert(order, at, id)
	}
	return order
}

func accountsOf(rules *access.RulesBody) (accounts []nhi.ID) {
	for _, r := range rules.Rules {
		if !slices.Contains(accounts, r.Account) {
			accounts = append(accounts, r.Account)
		}
	}
	return accounts
}

func groupsOf(rules *access.RulesBody) string {
	var groups []string
	for _, r := range rules.Rules {
		groups = append(groups, r.Group)
	}
	return strings.Join(groups, ", ")
}

// common returns the accounts of a list that the other has too.
func common(list, other []nhi.ID) []nhi.ID {
	return slices.DeleteFunc(slices.Clone(list), func(id nhi.ID) bool { return !slices.Contains(other, id) })
}

// sameSequence reports whether the accounts that both lists have are in the same order.
func sameSequence(a, b []nhi.ID) bool { return slices.Equal(common(a, b), common(b, a)) }
