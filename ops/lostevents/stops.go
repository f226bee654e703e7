package lostevents

import (
	"cmp"
	"slices"

	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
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
	case registry.KindRevokeLink, registry.KindTokenRevoke, registry.KindErase, ledger.KindEraseSubject, ledger.KindHoldSet, ledger.KindRoleSet,
		ledger.KindReadTokenRemove, ledger.KindReadTokenRevoked, oversight.Stop, oversight.RevokePasskey, oversight.Cancel, oversight.Claim, workload.KindUnbind:
		return true
	}
	return changesStatus(kind)
}

// changesStatus reports whether a kind suspends or revokes an identity or its key.
func changesStatus(kind string) bool {
	return slices.Contains([]string{registry.KindSuspend, registry.KindSuspended, registry.KindRevoke, registry.KindRevoked}, kind)
}

func stepOf(kind string, body any) *restorereview.Step {
	return &restorereview.Step{Kind: kind, Body: canon.MustMarshal(body)}
}

// setSteps says how the restore and the review repeat a change. The restore itself repeats every stop, so
// that nobody has their access back until the review. It does so in a form that the review can lift, if
// there is one. A revoked credential stays revoked, because it can be replaced.
func (c *change) setSteps(e *event) {
	kind := e.Leaf.Kind
	if changesStatus(kind) {
		c.setStatusSteps(e)
		return
	}
	switch kind {
	case oversight.Stop:
		var b oversight.StopBody
		if canon.Unmarshal(e.encoded, &b) != nil {
			return
		}
		if c.Repeat = stepOf(kind, oversight.StopBody{Agent: b.Agent, Resume: b.Resume}); !b.Resume && !b.Agent.IsZero() {
			c.identity, c.stop, c.lift = b.Agent, c.Repeat, stepOf(kind, oversight.StopBody{Agent: b.Agent, Resume: true})
		}
	case ledger.KindRoleSet:
		c.setRoleSteps(e)
	case ledger.KindReadTokenRevoked:
		var b ledger.ReadTokenRevokedBody
		if canon.Unmarshal(e.encoded, &b) == nil {
			c.Repeat = stepOf(ledger.KindReadTokenRemove, ledger.ReadTokenBody{Token: b.Token})
			c.stop = c.Repeat
		}
	case ledger.KindHoldSet, ledger.KindEraseSubject, registry.KindErase:
		c.Repeat = &restorereview.Step{Kind: kind, Body: e.encoded}
		c.stop = c.Repeat
	case oversight.Claim: // it must not be approved and run again
		if b, err := oversight.DecodeClaimBody(e.encoded); err == nil {
			c.Repeat = stepOf(oversight.Cancel, oversight.RefBody{Request: b.Request})
			c.stop = c.Repeat
		}
	default:
		if row, _ := adminkinds.Of(kind); row.Confirmable != 0 && len(e.Leaf.Addenda) == 0 && len(e.encoded) <= maxStepBytes {
			c.Repeat = &restorereview.Step{Kind: kind, Account: e.Leaf.Account, Body: e.encoded}
		}
		if isStop(kind) {
			c.stop = c.Repeat
		}
	}
}

// setStatusSteps suspends an identity that was suspended or revoked, and revokes a key.
func (c *change) setStatusSteps(e *event) {
	var b registry.StatusBody
	if canon.Unmarshal(e.encoded, &b) != nil {
		return
	}
	c.Repeat = stepOf(registry.KindRevoke, b)
	if b.Key != (nhi.Digest{}) {
		if b.ID != e.changes.view.Tenant().AuthorityID { // its replacement is lost, and setup needs a key
			c.stop = c.Repeat
		}
		return
	}
	c.identity = b.ID
	c.stop = stepOf(registry.KindSuspend, registry.StatusBody{ID: b.ID, Reason: stopReason, CompromisedSince: b.CompromisedSince})
	c.lift = stepOf(registry.KindResume, registry.StatusBody{ID: b.ID, Reason: "undone by a restore"})
	if kind := e.Leaf.Kind; kind == registry.KindSuspend || kind == registry.KindSuspended {
		b.Reason = cmp.Or(b.Reason, stopReason)
		c.Repeat = stepOf(registry.KindSuspend, b)
		c.stop = c.Repeat
	}
}

// setRoleSteps takes away the roles that a change took away. Only the review grants any.
func (c *change) setRoleSteps(e *event) {
	id, before, after, ok := e.roleChange()
	if !ok {
		return
	}
	set := func(s roles.Set) *restorereview.Step {
		return stepOf(ledger.KindRoleSet, ledger.RoleSetBody{ID: id, Roles: append([]roles.Role{}, s.Roles()...)}) // nil is invalid
	}
	c.Repeat = set(after)
	switch kept := before & after; kept {
	case before:
	case after:
		c.stop, c.lift = c.Repeat, set(before)
	default:
		c.stop, c.lift = set(kept), set(before)
	}
}

// roleChange returns an identity's roles in the backup and after the event. It fails for a newer identity.
func (e *event) roleChange() (id nhi.ID, before, after roles.Set, ok bool) {
	var b ledger.RoleSetBody
	if canon.Unmarshal(e.encoded, &b) != nil {
		return id, 0, 0, false
	}
	v := e.changes.view
	who, err := registry.ResolveIdentity(ledger.RegistryView(v), b.ID, v.NextIndex())
	if err != nil {
		return id, 0, 0, false
	}
	return b.ID, ledger.RolesOf(v, who), roles.SetOf(b.Roles...), true
}

// settleStop leaves to the review what remains after the restore has recorded the change's stop.
func (c *change) settleStop() {
	if c.InForce, c.Undo, c.Advice = true, c.lift, ""; c.Repeat == c.stop {
		c.Repeat = nil
	}
}
