package counter

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/twoadmins"
)

// changesRuleStart reports whether an event has started the rule of two admins, or set whether it is wanted.
func changesRuleStart(v ledger.View, e ledger.Effect) bool {
	return e.Event.Kind == twoadmins.KindWant && len(e.Writes) > 0 || twoadmins.Started(v, e)
}

// linkRuleStart links an event for which changesRuleStart holds.
func (u *update) linkRuleStart(e ledger.Effect) {
	if twoadmins.Started(u.view, e) {
		u.linkState(control.State{Type: control.TwoAdminsState, On: true})
		return
	}
	u.append(control.States, 0, &control.State{Type: control.WantedState, Actor: u.actor, On: ledger.TwoAdminsWaits(u.view)})
	u.announce = true
}
