package oversight

import (
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// TopicDecidedLate tells an agent's owner of a decision that the agent may not have waited for.
const TopicDecidedLate = "approval.decided_late"

// lateAfter is a little less than the shortest time for which a coding agent waits. It is also ample
// for an agent that is waiting to claim its approval.
const lateAfter = int64(20 * time.Second)

// noteLateDecision tells the owner of a late denial or an expiry. After an approval it sets a timer,
// because only a missing claim shows that nobody was waiting.
func (r *request) noteLateDecision(v ledger.View, at int64) {
	if v.Active() < level.LateDecisions || r.was.State != kind.StatePending || !r.Owner.IsZero() || !isCodingAction(r.Action.Operation) {
		return
	}
	switch r.status.State {
	case kind.StateApproved:
		r.timers = append(r.timers, ledger.Timer{Due: max(at, r.status.Opens) + lateAfter, Name: timerUnclaimed, Ref: requestKey(r.id)})
	case kind.StateDenied, kind.StateExpired:
		if r.status.Since-r.Created >= lateAfter {
			r.tellOwner(v)
		}
	}
}

// tellOwner notifies the person at the root of the delegation chain, and whoever started the CI job.
func (r *request) tellOwner(v ledger.View) {
	var people []nhi.ID
	if chain, err := registry.ResolveChain(ledger.RegistryView(v), r.Link, r.id); err == nil && chain.RootType == registry.Human {
		people = append(people, chain.Root)
	}
	for _, c := range r.Causes {
		if c.Role == kind.CauseStarter && !c.Human.IsZero() {
			people = kind.Union(people, []nhi.ID{c.Human})
		}
	}
	if len(people) > 0 {
		r.notify(Notice{Topic: TopicDecidedLate, To: people})
	}
}
