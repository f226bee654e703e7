package oversight

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/origin"
)

// reportsUnobservedPush reports whether a request records a push that has already run. No policy can
// hold or refuse it, because the record would then lack the escape.
func (o *Oversight) reportsUnobservedPush(v ledger.View, q *Question) bool {
	return q.Action.Operation == origin.UnobservedPush && q.Event.Kind == kind.Request && q.Action.Erasable() &&
		v.Active() >= level.PushRefs && o.cfg.FindEscape != nil
}

// recordUnobservedPush is Evaluate for such a request.
func (o *Oversight) recordUnobservedPush(q *Question, chains []byte) (authz.Decision, string, error) {
	d := q.Decide(&q.Request)
	f := findings{Escape: o.cfg.FindEscape(q, chains)}
	encoded, err := f.encode()
	return authz.Decision{Outcome: authz.Allow, Epochs: d.Epochs, Digest: d.Digest}, encoded, err
}
