package usageapi

import (
	"strings"

	"github.com/creto-systems/creto/ledger/refusal"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Reason returns why usage does not count, or "" if it does. The ledger gives the reason for a
// logged event only in its binary detail.
func Reason(r *cretov1.Result) string { return meters(nil).reason(r) }

// reason is Reason with the units of the meters that the tenant has defined.
func (ms meters) reason(r *cretov1.Result) string {
	isLogged := r.GetState() == cretov1.Result_STATE_SEQUENCED || r.GetState() == cretov1.Result_STATE_DUPLICATE
	if r.GetReason() != "" || !isLogged {
		return r.GetReason()
	}
	why := refusal.Decode(kind.Usage, verify.OutcomeCode(r.GetOutcomeCode()), r.GetDetail())
	switch {
	case why == nil:
		return ""
	case why.Cause == refusal.Quota && ms[why.Meter.Meter].Definition.GetScale() > 0:
		return why.InUnit(ms[why.Meter.Meter].Meter)
	case why.Cause == refusal.Quota:
		return why.Message
	case why.Cause == refusal.Policy && why.Policy != nil && len(why.Policy.Policies) > 0:
		return "blocked by policies " + strings.Join(why.Policy.Policies, ", ")
	case why.Registry != nil:
		return refusal.RuleText(why.Rule)
	}
	return why.Text()
}
