package refusal

import (
	"fmt"
	"strings"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/ledger/update"
	"github.com/creto-systems/creto/ledger/verify"
	messaging "github.com/creto-systems/creto/messaging/kind"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
	sandbox "github.com/creto-systems/creto/sandbox/kind"
)

// SilentCall is why a model call is unresolved once its lease has ended.
const SilentCall = "the gateway stopped reporting the call"

// Uncertified tells somebody whose work was refused with verify.OutcomeTimeQuality why, and who can help.
const Uncertified = "the cluster cannot certify the time, because its hosts' clocks are not synchronized; an admin finds the fix with `creto doctor`"

// setDomain decodes a detail that belongs to one domain. Several of them have the same encoding, a
// text under key 1, so the outcome and the event's kind select the type.
func (r *Refusal) setDomain(kind string, detail []byte) {
	if r.Outcome == verify.OutcomeTimeQuality {
		if d, ok := decode[ledger.TimeQualityDetail](detail); ok {
			r.Rule, r.Message = d.Hint, d.Hint
			return
		}
	}
	switch group, _, _ := strings.Cut(kind, "."); {
	case group == "sandbox", group == "attestation":
		if d, ok := decode[sandbox.Refusal](detail); ok {
			r.Rule, r.Message = d.Hint, d.Hint
		}
	case group == "channel", group == "outbox":
		if d, ok := decode[outbox.Refusal](detail); ok {
			r.Rule, r.Message = d.Message, d.Message
		}
	case kind == update.KindAccept, kind == update.KindEnroll:
		if d, ok := decode[update.Refusal](detail); ok {
			r.Rule, r.Message = string(d.Reason), RuleText(string(d.Reason))
		}
	case group == "admin", kind == registry.KindErase:
		r.Message, r.Hint = describeRetention(detail)
	default:
		if r.Messaging = messaging.ReasonOf(detail); r.Messaging != "" {
			r.Message = r.Messaging.Error()
		} else if d, ok := decode[oversight.Refusal](detail); ok {
			r.setOversight(d)
		}
	}
}

// setOversight also finds the causes that oversight checks itself for requests and claims.
func (r *Refusal) setOversight(d *oversight.Refusal) {
	r.Oversight, r.Rule, r.Message = d, string(d.Reason), Reword(d.Hint)
	switch {
	case d.Reason == oversight.ReasonStopped && r.Outcome == verify.OutcomeFrozen:
		r.setKillSwitch()
	case r.Outcome == verify.OutcomeDenied:
		r.Cause = Policy
	case d.Reason == oversight.ReasonScope:
		r.Cause, r.Hint = Delegation, "name the operation in the agent's scope with creto agent renew --scope"
	case d.Reason == oversight.ReasonNoRequest:
		r.Message = "the approval request does not exist"
	case d.Hint == "" && d.State != 0:
		r.Message = "the request is already " + d.State.String()
	}
}

// describeRetention describes a refusal by a legal hold or a retention floor.
func describeRetention(detail []byte) (message, hint string) {
	if h, ok := decode[ledger.HoldRefusal](detail); ok && !h.Hold.IsZero() {
		where := "the tenant's log"
		if h.System {
			where = "the system log"
		}
		return fmt.Sprintf("blocked by legal hold %s (index %d of %s)", h.Hold, h.Index, where), "see `creto retention show`"
	}
	if f, ok := decode[ledger.FloorRefusal](detail); ok && f.Floor != 0 {
		return fmt.Sprintf("events of class %s must be kept for at least %d days", f.Class, f.Floor), ""
	}
	return "", ""
}
