package lostevents

import (
	"cmp"

	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/oversight/restorereview"
)

// maxStepBytes leaves room for the rest of an item in its event.
const maxStepBytes = 32 << 10

// stopReason is the reason with which a restore suspends an identity that was revoked or suspended later.
const stopReason = "stopped before a restore"

// isStop reports whether the restricting events of a kind end somebody's access, or keep data.
func isStop(kind string) bool {
	switch kind {
	case registry.KindSuspend, registry.KindSuspended, registry.KindRevoke, registry.KindRevoked, registry.KindRevokeLink,
		registry.KindTokenRevoke, registry.KindErase, ledger.KindEraseSubject, ledger.KindHoldSet, ledger.KindRoleSet,
		ledger.KindReadTokenRemove, oversight.Stop, oversight.RevokePasskey, oversight.Cancel, oversight.Claim, workload.KindUnbind:
		return true
	}
	return false
}

func stepOf(kind string, body any) *restorereview.Step {
	return &restorereview.Step{Kind: kind, Body: canon.MustMarshal(body)}
}

// setSteps says how the restore and the review repeat a change. The restore itself repeats
// erasures, which are final anyway, and what can be lifted again. So a restore to a time can still undo a
// bad revocation.
func (c *change) setSteps(e *event) {
	switch kind := e.Leaf.Kind; kind {
	case registry.KindSuspend, registry.KindSuspended, registry.KindRevoke, registry.KindRevoked:
		var b registry.StatusBody
		if canon.Unmarshal(e.encoded, &b) != nil {
			return
		}
		if c.Repeat = stepOf(registry.KindRevoke, b); kind == registry.KindSuspend || kind == registry.KindSuspended {
			c.Repeat.Kind = registry.KindSuspend
		}
		if b.Key == (nhi.Digest{}) {
			c.stop = stepOf(registry.KindSuspend, registry.StatusBody{ID: b.ID, Reason: cmp.Or(suspensionReason(c.Repeat, b), stopReason), CompromisedSince: b.CompromisedSince})
			c.lift = stepOf(registry.KindResume, registry.StatusBody{ID: b.ID, Reason: "undone by a restore"})
		}
	case oversight.Stop:
		var b oversight.StopBody
		if canon.Unmarshal(e.encoded, &b) != nil {
			return
		}
		if c.Repeat = stepOf(kind, oversight.StopBody{Agent: b.Agent, Resume: b.Resume}); !b.Resume && !b.Agent.IsZero() {
			c.stop, c.lift = c.Repeat, stepOf(kind, oversight.StopBody{Agent: b.Agent, Resume: true})
		}
	case ledger.KindHoldSet, ledger.KindEraseSubject, registry.KindErase:
		c.Repeat = &restorereview.Step{Kind: kind, Body: e.encoded}
		c.stop = c.Repeat
	case oversight.Claim: // it must not be approved and run again
		if b, err := oversight.DecodeClaimBody(e.encoded); err == nil {
			c.Repeat = stepOf(oversight.Cancel, oversight.RefBody{Request: b.Request})
		}
	default:
		if row, _ := adminkinds.Of(kind); row.Confirmable != 0 && len(e.Leaf.Addenda) == 0 && len(e.encoded) <= maxStepBytes {
			c.Repeat = &restorereview.Step{Kind: kind, Account: e.Leaf.Account, Body: e.encoded}
		}
	}
}

// suspensionReason returns the reason of a change that is itself a suspension, and otherwise "".
func suspensionReason(repeat *restorereview.Step, b registry.StatusBody) string {
	if repeat.Kind != registry.KindSuspend {
		return ""
	}
	return b.Reason
}

// settleStop leaves to the review what remains after the restore has tried the change's stop.
func (c *change) settleStop(accepted bool) {
	if !accepted {
		return
	}
	if c.InForce, c.Undo = true, c.lift; c.Repeat.Kind == c.stop.Kind {
		c.Repeat, c.Advice = nil, ""
	}
}
