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
	switch {
	case r.isDecidedLate(v):
		r.tellOwner(v)
	case r.ownerMayBeAway(v) && r.status.State == kind.StateApproved:
		r.timers = append(r.timers, ledger.Timer{Due: max(at, r.status.Opens) + lateAfter, Name: timerUnclaimed, Ref: requestKey(r.id)})
	}
}

// ownerMayBeAway reports whether a coding agent's request was pending for a second person.
func (r *request) ownerMayBeAway(v ledger.View) bool {
	return v.Active() >= level.LateDecisions && r.was.State == kind.StatePending && r.Owner.IsZero() && isCodingAction(r.Action.Operation)
}

// isDecidedLate reports whether such a request has been denied, or has expired, after its agent's wait.
func (r *request) isDecidedLate(v ledger.View) bool {
	ended := r.status.State == kind.StateDenied || r.status.State == kind.StateExpired && !r.status.Voided
	return r.ownerMayBeAway(v) && ended && r.status.Since-r.Created >= lateAfter
}

// tellOwner notifies the person at the root of the delegation chain, and the CI job's starter.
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
