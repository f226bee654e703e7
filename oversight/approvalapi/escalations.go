package approvalapi

import (
	"cmp"
	"errors"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// EarlyEscalation is a step that ended before its timeout because its notification was undeliverable.
type EarlyEscalation struct {
	Chain string
	Step  uint64 // the step that began, from 1
	Time  int64

	Ended  int    // the position of the step that ended
	Report uint64 // index of the delivery report
}

// EarlyEscalations reads a request's early escalations from the log, oldest first. Such an
// escalation has the time of the delivery report that caused it; any other has an earlier one.
func (s *State) EarlyEscalations(a *oversight.Approval) (found []EarlyEscalation) {
	left := 0
	for _, c := range a.Chains {
		for step, ok := c.Feasible(0); ok && step < c.Step; step, ok = c.Feasible(step + 1) {
			left++
		}
	}
	q := ledger.Query{Kind: kind.Escalated, Agent: a.Agent, FromIndex: a.ID + 1}
	for left > 0 {
		page, err := s.snap.List(s.Tenant().Slot, q)
		if errors.Is(err, ledger.ErrPruned) {
			return found
		}
		if err != nil {
			s.err = cmp.Or(s.err, err)
			return nil
		}
		for _, e := range page.Events {
			b, err := kind.DecodeResolution(e.Payload)
			if err != nil || b.Request != a.ID {
				continue
			}
			if left--; e.Leaf.Cause.Kind != verify.CauseEvent {
				continue
			}
			if cause, ok := s.Leaf(e.Leaf.Cause.Index); ok && cause.Kind == outbox.KindSent && cause.Time == b.Time {
				found = append(found, EarlyEscalation{Chain: b.Chain, Step: b.Step, Time: b.Time, Ended: stepBefore(a, b.Chain, int(b.Step)-1), Report: cause.Index})
			}
		}
		if q.Cursor = page.Next; q.Cursor == "" {
			break
		}
	}
	return found
}

// stepBefore returns the position of the step that a chain asks before the one at a position.
func stepBefore(a *oversight.Approval, chain string, position int) (before int) {
	for _, c := range a.Chains {
		for step, ok := c.Feasible(0); ok && c.Name == chain && step < position; step, ok = c.Feasible(step + 1) {
			before = step
		}
	}
	return before
}

// addEarlyEscalations is not part of Detail because it searches the log.
func (s *State) addEarlyEscalations(d *cretov1.ApprovalDetail) {
	a, ok := oversight.GetApproval(s.View, d.GetApproval().GetRequestId())
	if !ok {
		return
	}
	for _, e := range s.EarlyEscalations(a) {
		d.EarlyEscalations = append(d.EarlyEscalations, &cretov1.EarlyEscalation{Chain: e.Chain, Step: uint32(e.Ended), TimeNs: e.Time, ReportIndex: e.Report})
	}
}
