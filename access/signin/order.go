package signin

import (
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/setuprun"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// Release 0.7's setup restores the file's order with any change of a rule, but its plan says so only if
// nothing else changes. People would otherwise change teams unnoticed.

// orderKey has an empty row while the order of the rules is from outside setup.
var orderKey = []byte("o")

// MergedOrder is the addendum with which setup says that it has taken the stored order into account.
func MergedOrder() nhi.Addendum { return nhi.Addendum{Data: []byte(`{"merged_order":true}`)} }

// mergeOrder gives next the stored order, if a run of setup would undo that without having said so. It
// returns the write of the row at orderKey, if any.
func mergeOrder(v ledger.View, ev *ledger.Event, at int64, next *kind.RulesBody) []ledger.Write {
	stored := Rules(v)
	if v.Active() < level.SetupOperators || !reorders(stored, next) {
		return nil
	}
	byAuthority := ev.Signer.Type == registry.Authority
	merged := byAuthority && slices.Contains(ev.Addenda, nhi.AddendumDigest(MergedOrder()))
	if !merged && !(byAuthority && setuprun.Running(v, at)) {
		return []ledger.Write{{Table: TableSignIn, Key: orderKey, Value: []byte{}}}
	}
	if _, fromOutside := v.Get(TableSignIn, orderKey); !fromOutside {
		return nil
	}
	if merged || unordered(stored) == unordered(next) {
		return []ledger.Write{{Table: TableSignIn, Key: orderKey, Delete: true}}
	}
	SortLike(next.Rules, stored)
	return nil
}

// unordered returns a version that does not depend on the order of the groups.
func unordered(rules *kind.RulesBody) nhi.Digest {
	sorted := *rules
	sorted.Rules = slices.SortedFunc(slices.Values(rules.Rules), func(a, b kind.Rule) int { return strings.Compare(a.Group, b.Group) })
	sorted.Budgets = slices.SortedStableFunc(slices.Values(rules.Budgets), func(a, b kind.Budget) int { return strings.Compare(a.Group, b.Group) })
	return sorted.Version()
}

// reorders reports whether the groups that both have are in different orders.
func reorders(old, next *kind.RulesBody) bool {
	last := -1
	for _, rule := range next.Rules {
		at := slices.IndexFunc(old.Rules, func(r kind.Rule) bool { return r.Group == rule.Group })
		if at >= 0 && at < last {
			return true
		}
		last = max(last, at)
	}
	return false
}

// SortLike gives rules the order that their groups have in stored. A new rule stays behind those before it.
func SortLike(rules []kind.Rule, stored *kind.RulesBody) {
	keys := make(map[string]int)
	latest := -1
	for _, r := range rules {
		i := slices.IndexFunc(stored.Rules, func(s kind.Rule) bool { return s.Group == r.Group && s.Account == r.Account })
		latest = max(latest, i)
		if i < 0 {
			i = latest
		}
		keys[r.Group] = i
	}
	slices.SortStableFunc(rules, func(a, b kind.Rule) int { return keys[a.Group] - keys[b.Group] })
}
