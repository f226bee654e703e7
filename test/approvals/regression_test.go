package approvals

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/evidence/approval"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/oversight/kind"
	"github.com/creto-systems/creto/test/lane"
)

// vote decides a request with a person's own key, after the client's check.
func (w *world) vote(id uint64, who int, choice kind.Choice) {
	w.t.Helper()
	q, err := w.question(id, true)
	w.check(err)
	w.Accepted(w.act(w.people[who], kind.AssuranceKey, &kind.DecideBody{Ballots: []kind.Ballot{ballotOf(q)}, Choice: choice}))
}

func (w *world) claim(id uint64) {
	w.t.Helper()
	w.Accepted(w.submit(w.bot, kind.Claim, &kind.ClaimBody{Request: id, ActionDigest: w.get(id).ActionDigest}))
}

func inWorld(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) { test(newWorld(t, level.Supported)) })
}

func TestOverdueVoteCountsAfterEscalation(t *testing.T) {
	lane.Volume(t)
	inWorld(t, func(w *world) {
		id := w.ask(500, 0, 0, "chat", "lost")
		w.vote(id, 0, kind.Approve)
		w.Advance(16 * time.Minute) // chat has its quorum, and waits past its deadline
		w.vote(id, 1, kind.Approve)
		w.wantText(id, "no: it was late")
		w.vote(id, 0, kind.Retract)
		w.vote(id, 3, kind.Approve)
		w.wantText(id, "outcome     approved", "chat, step 1 timed out")
	})
}

func TestWithdrawalThatAppliesAnApprovingDeadline(t *testing.T) {
	lane.Volume(t)
	inWorld(t, func(w *world) {
		id := w.ask(500, 0, 0, "mixed")
		w.vote(id, 2, kind.Approve)
		w.Advance(11 * time.Minute) // the second step needs one approval, and no tick has applied it
		w.vote(id, 2, kind.Retract)
		w.wantInvalid(w.wantText(id, "outcome     withdrawn"), "lacks the grant", kind.Granted)
	})
}

func TestClientAcceptsApproverWithoutRole(t *testing.T) {
	lane.Volume(t)
	inWorld(t, func(w *world) {
		id := w.ask(500, 0, 0, "mail") // names person 0, and a group
		w.Accepted(w.submit(w.Authority, ledger.KindRoleSet, &ledger.RoleSetBody{ID: w.people[0].ID, Roles: []roles.Role{roles.Inference}}))
		w.vote(id, 1, kind.Approve)
	})
}

func TestEvidenceShowsRestore(t *testing.T) {
	lane.Volume(t)
	inWorld(t, func(w *world) {
		finished, id := w.ask(100, 0, 0, "silent"), w.ask(500, 0, 0, "silent")
		w.vote(finished, 3, kind.Approve)
		w.claim(finished)
		w.vote(id, 3, kind.Approve)
		voided := w.get(id).Votes[0].Index + 1 // the grant
		state := w.Backup()
		w.claim(id)
		w.Advance(time.Minute)
		w.restore(state)

		w.wantInvalid(w.wantText(finished, "outcome     claimed", "missing since a restore"), "a text of leaf", ledger.KindTenantRestored)
		w.wantText(id, "outcome     pending", "no: the cluster was restored afterwards")
		w.vote(id, 4, kind.Approve)
		w.claim(id)
		file := w.wantText(id, "outcome     claimed", "The cluster was restored to 2026-01-01T00:00:00", "restored from a backup")

		// A forger replaces the grant with the one that the restore voided.
		e, err := approval.Decode(file)
		w.check(err)
		for i := range e.Entries {
			if leaf := w.leafOf(e.Entries[i]); leaf.Kind == ledger.KindTenantRestored {
				e.Entries = append(e.Entries[:i:i], w.entry(voided), e.Entries[i], e.Entries[len(e.Entries)-1])
				break
			}
		}
		file, err = e.Encode()
		w.check(err)
		w.wantInvalid(file, "voids the grant")
	})
}
