package calls

import (
	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
)

// reconcile accepts the record of a reconciliation. The event itself is the only state.
func reconcile(v ledger.View, ev *ledger.Event) ledger.Decision {
	if err := checkLevel(v, ev.Event); err != nil {
		return meter.RefuseBody(err)
	}
	b, err := kind.DecodeReconcileBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	if b.LogSize > v.NextIndex() {
		return meter.Refuse(verify.OutcomeInvalid, "the reconciliation covers more entries than the log has")
	}
	if !mayReconcile(v, ev) {
		return meter.Refuse(verify.OutcomeUnauthorized, "only a person with the billing role, a tenant admin or the authority can record a reconciliation")
	}
	return ledger.Decision{}
}

func mayReconcile(v ledger.View, ev *ledger.Event) bool {
	if !ev.Link.IsZero() {
		return false
	}
	if ev.Token != nil {
		// The ledger has checked that the token covers this kind. Without a delegation, the only
		// short-lived token that does is that of a login with the finance role.
		return ev.Token.Short
	}
	return billing.Authorize(v, ev).Outcome.Accepted()
}
