package owndata

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight"
	approvalkind "github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// The rules in this file cover what the SDK's CheckApproval reads before a member votes, besides the
// request itself: the signer's key, the agent's comments and the cause of an early escalation.

// isRequestKey reports whether the key signed the event at as_of_index, and that event is a request
// that involves the member.
func (m *Member) isRequestKey(s State, r *cretov1.GetKeyRequest) bool {
	if r.AsOfIndex == nil || !m.isInvolved(s, r.GetAsOfIndex()) {
		return false
	}
	e, err := s.Snapshot.Event(s.Tenant().Slot, r.GetAsOfIndex())
	return err == nil && e.Signature != nil && bytes.Equal(e.Signature.Key[:], r.GetKeyId())
}

// isAgentComment reports whether an event is the agent's comment on a request that involves the member.
func (m *Member) isAgentComment(s State, e *ledger.StoredEvent) bool {
	if e.Leaf.Kind != approvalkind.Comment || !e.Leaf.Outcome.Code.Accepted() {
		return false
	}
	ev, err := nhi.DecodeEvent(e.Payload)
	if err != nil {
		return false
	}
	body, err := approvalkind.DecodeBody(approvalkind.Comment, ev.Body)
	if err != nil {
		return false
	}
	a, ok := oversight.GetApproval(s.View, body.(*approvalkind.CommentBody).Request)
	return ok && a.Agent == e.Leaf.Agent && a.Involves(m.ID)
}

// allowEscalations allows a search for an agent's escalations that starts right after its request,
// if that request involves the member. Filter removes the escalations of other requests.
func (m *Member) allowEscalations(s State, f *cretov1.EventFilter) bool {
	if f.GetKind() != approvalkind.Escalated || f.GetFromIndex() == 0 || len(f.GetHuman()) > 0 || len(f.GetRoot()) > 0 {
		return false
	}
	a, ok := oversight.GetApproval(s.View, f.GetFromIndex()-1)
	if !ok || !a.Involves(m.ID) || !bytes.Equal(f.GetAgent(), a.Agent[:]) {
		return false
	}
	m.escalationsOf = a.ID
	return m.load(s) != nil
}

// escalatedRequest returns the request of an escalation that an event caused, or 0 for any other leaf.
func escalatedRequest(leaf *verify.Leaf) uint64 {
	if leaf.Kind != approvalkind.Escalated || leaf.Cause == nil || leaf.Cause.Kind != verify.CauseEvent || len(leaf.Cause.Ref) != 8 {
		return 0
	}
	return binary.BigEndian.Uint64(leaf.Cause.Ref)
}

// getEventOrCause also allows the leaf of a delivery report that escalated a request that involves
// the member. Filter removes the payload, which can describe other notifications, and the
// checkpoint of another person's agent. It also allows an event of a team that the member manages.
func (m *Member) getEventOrCause(s State, req any) (bool, error) {
	r, ok := req.(*cretov1.GetEventRequest)
	if !ok {
		return false, nil
	}
	if a, ok := oversight.GetApproval(s.View, r.GetIndex()); ok && !m.hasLink(s, a.Link[:]) {
		m.checkpoint = a.Checkpoint
	}
	if ok, err := m.getEvent(s, r); ok || err != nil {
		return ok, err
	}
	m.leafOnly = m.isEscalationCause(s, r.GetIndex())
	return m.leafOnly || m.allowTeamEvent(s, r), nil
}

// redactEvent removes what getEventOrCause did not allow.
func (m *Member) redactEvent(e *cretov1.EventView) *cretov1.EventView {
	if m.leafOnly {
		return &cretov1.EventView{Index: e.GetIndex(), Leaf: e.GetLeaf(), LeafHash: e.GetLeafHash(), Height: e.GetHeight()}
	}
	if m.teamEvent != nil {
		redactForManager(e, m.teamEvent)
	}
	e.Addenda = slices.DeleteFunc(e.Addenda, func(p *cretov1.Addendum) bool {
		a := nhi.Addendum{Data: p.GetData()}
		copy(a.Salt[:], p.GetSalt())
		return nhi.AddendumDigest(a) == m.checkpoint
	})
	return e
}

func (m *Member) isEscalationCause(s State, index uint64) bool {
	if e, err := s.Snapshot.Event(s.Tenant().Slot, index); err != nil || e.Leaf.Kind != outbox.KindSent {
		return false
	}
	// The leaves that an event causes follow it directly.
	for next := index + 1; next < s.NextIndex(); next++ {
		e, err := s.Snapshot.Event(s.Tenant().Slot, next)
		if err != nil || e.Leaf.Cause == nil || e.Leaf.Cause.Kind != verify.CauseEvent || e.Leaf.Cause.Index != index {
			break
		}
		if request := escalatedRequest(e.Leaf); request != 0 && m.isInvolved(s, request) {
			return true
		}
	}
	return false
}
