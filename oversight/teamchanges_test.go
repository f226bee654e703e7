package oversight

import (
	"testing"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

func (w *staffed) setApprovers(groups []string, people ...string) {
	w.t.Helper()
	w.ok(w.sign("authority", &kind.TeamBody{Account: teamAccount, Supervision: "enforce", Groups: groups, People: kind.Union(w.ids(people...), nil)}))
}

func TestRemovedApproverNoLongerCounts(t *testing.T) {
	w := newStaffed(t, level.TeamChanges, 1, teamStep(1))
	w.setApprovers([]string{"staff"}, "bob", "carol")
	pending, approved := w.ok(w.askFor(500)).Index, w.ok(w.askFor(600)).Index
	w.approve(approved, "bob")

	w.setApprovers(nil, "carol")
	w.wantEligible(pending, "carol")
	for _, removed := range []string{"bob", "member0"} {
		w.want(w.vote(pending, removed, kind.Approve), verify.OutcomeUnauthorized, kind.ReasonNotEligible)
	}
	w.want(w.claim(approved), verify.OutcomeRevoked, kind.ReasonApproverGone)
	w.approve(pending, "carol")
	w.mustClaim(pending)
	w.wantSameReplay(t)
}

func TestRemovedApproverCountsAtLevel6(t *testing.T) {
	w := newStaffed(t, level.V6, 0, teamStep(1))
	w.setApprovers(nil, "bob", "carol")
	id := w.ok(w.askFor(500)).Index
	w.setApprovers(nil, "carol")
	w.approve(id, "bob")
	w.mustClaim(id)
}

func TestNobodyVotesAfterTheAgentHasMoved(t *testing.T) {
	w := newStaffed(t, level.TeamChanges, 0, teamStep(1))
	w.setApprovers(nil, "bob")
	id := w.ok(w.askFor(500)).Index
	w.parent = nhi.ID{0xac, 3}
	w.want(w.vote(id, "bob", kind.Approve), verify.OutcomeUnauthorized, kind.ReasonNotEligible)
}
