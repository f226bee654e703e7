package signin

import (
	"slices"

	"github.com/creto-systems/creto/internal/access/kind"
	"github.com/creto-systems/creto/internal/setuprun"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// Release 0.7's setup restores the file's order with any change of a rule, and its plan does not say so.
// People would then change teams unnoticed.

// orderKey has an empty row while the order of the rules is from outside setup.
var orderKey = []byte("o")

// MergedOrder is the addendum with which setup says that it has taken the stored order into account.
func MergedOrder() nhi.Addendum { return nhi.Addendum{Data: []byte(`{"merged_order":true}`)} }

// decideOrder refuses a run of setup that would undo an order without knowing of it.
func decideOrder(v ledger.View, ev *ledger.Event, at int64, next *kind.RulesBody) ledger.Decision {
	if v.Active() < level.SetupOperators || !reorders(Rules(v), next) {
		return ledger.Decision{}
	}
	byAuthority := ev.Signer.Type == registry.Authority
	_, fromOutside := v.Get(TableSignIn, orderKey)
	switch {
	case byAuthority && slices.Contains(ev.Addenda, nhi.AddendumDigest(MergedOrder())):
		return ledger.Decision{Writes: []ledger.Write{{Table: TableSignIn, Key: orderKey, Delete: true}}}
	case !byAuthority || !setuprun.Running(v, at):
		return ledger.Decision{Writes: []ledger.Write{{Table: TableSignIn, Key: orderKey, Value: []byte{}}}}
	case fromOutside:
		return refuse(verify.OutcomeConflict,
			"this run would undo the order of the teams from the console; upgrade creto, or list the file's teams in the console's order")
	}
	return ledger.Decision{}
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
