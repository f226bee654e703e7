package oversight

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

var teamAccount = nhi.ID{0xac, 2}

// staffed is a world whose group "staff" has the requester alice and some other members.
type staffed struct {
	*world
	members []string // without alice
	parent  nhi.ID   // of the agent's account
}

func newStaffed(t *testing.T, active uint32, size int, steps ...kind.Step) *staffed {
	w := &staffed{world: newWorldAt(t, active), parent: teamAccount}
	w.o.cfg.Ancestors = func(v ledger.View, id nhi.ID) []nhi.ID {
		if id == account {
			return []nhi.ID{w.parent, v.Tenant().ID}
		}
		return []nhi.ID{v.Tenant().ID}
	}
	w.setGroups("alice", "staff")
	for i := range size {
		name := fmt.Sprint("member", i)
		w.id[name], w.members = w.f.Register(name, registry.Human), append(w.members, name)
		w.setGroups(name, "staff")
	}
	w.publish(kind.Chain{Name: "payments", Steps: steps, MaxStanding: int64(time.Hour)}, w.chain("wires", 1, "erin"))
	return w
}

func teamStep(approve uint32) kind.Step {
	return kind.Step{Team: true, Approve: approve, Deny: 1, Timeout: int64(time.Hour), Remind: int64(10 * time.Minute)}
}

func groupStep(group string) kind.Step {
	return kind.Step{Groups: []string{group}, Approve: 1, Deny: 1, Timeout: int64(time.Hour)}
}

// newTeam returns a world whose agent is in a team of which "staff" approves.
func newTeam(t *testing.T, size int, steps ...kind.Step) *staffed {
	w := newStaffed(t, level.V6, size, steps...)
	w.ok(w.sign("authority", &kind.TeamBody{Account: teamAccount, Supervision: "enforce", Groups: []string{"staff"}}))
	return w
}

// unlisted returns the members whom a request does not list.
func (w *staffed) unlisted(id uint64) []string {
	listed := w.names(w.get(id).Chains[0].Chain.Asked(kind.MaxSteps))
	return slices.DeleteFunc(slices.Clone(w.members), func(name string) bool { return slices.Contains(listed, name) })
}

// recipients returns the people of each of a request's notices with a topic.
func (w *staffed) recipients(id uint64, topic string) (notices [][]string) {
	w.f.WithView(w.f.Tenant, func(v ledger.View) {
		v.Scan(tableNotices, nil, nil, false, func(key, value []byte) bool {
			if n := rows.Decode[Notice](tableNotices, key, value); n.Request == id && n.Topic == topic {
				notices = append(notices, w.names(n.To))
			}
			return true
		})
	})
	return notices
}

func (w *staffed) wantListed(q ListQuery, want ...uint64) {
	w.t.Helper()
	var got []uint64
	w.f.WithView(w.f.Tenant, func(v ledger.View) {
		for q.Limit = 1; ; {
			var page []*Approval
			page, q.Before = ListApprovals(v, q)
			for _, a := range page {
				got = append(got, a.ID)
			}
			if q.Before == 0 {
				return
			}
		}
	})
	if !slices.Equal(got, want) {
		w.t.Errorf("got requests %v, want %v", got, want)
	}
}

func TestGroupOfAnySize(t *testing.T) {
	w := newStaffed(t, level.V6, MaxApprovers, groupStep("staff"))
	small := w.ask().Request
	if a := w.get(small); a.AnyMember || len(w.recipients(small, TopicRequested)[0]) != MaxApprovers {
		t.Errorf("got any member %t and %d eligible, want all %d listed and notified", a.AnyMember, len(a.Eligible), MaxApprovers)
	}
	for _, size := range []int{MaxApprovers + 1, maxCandidates + 1} {
		for len(w.members) < size {
			name := fmt.Sprint("member", len(w.members))
			w.id[name], w.members = w.f.Register(name, registry.Human), append(w.members, name)
			w.setGroups(name, "staff")
		}
		id := w.ask().Request
		a := w.get(id)
		if len(a.Eligible) != size || len(a.Proto().GetEligible()) != maxRecipients || len(w.recipients(id, TopicRequested)[0]) != maxRecipients {
			t.Errorf("got %d eligible, %d listed and the notices %v; want %d, 5 and 5", len(a.Eligible), len(a.Proto().GetEligible()), w.recipients(id, TopicRequested), size)
		}
		w.want(w.vote(id, "alice", kind.Approve), verify.OutcomeSelfApproval, kind.ReasonSelfApproval)
		w.want(w.vote(id, "bob", kind.Approve), verify.OutcomeUnauthorized, kind.ReasonNotEligible)
		w.approve(id, w.unlisted(id)[0])
		w.mustClaim(id)
	}
	w.wantSameReplay(t)
}

func TestLevel5RefusesLargeGroupsAndTeams(t *testing.T) {
	w := newStaffed(t, level.V5, MaxApprovers+1, groupStep("staff"))
	w.want(w.askFor(500), verify.OutcomeLimit, kind.ReasonTooMany)

	// Apply sees an empty group, as a released binary does. The edge says why.
	chain := kind.Chain{Name: "payments", Steps: []kind.Step{teamStep(1)}}
	w.publish(chain)
	w.want(w.askFor(500), verify.OutcomeNotFound, kind.ReasonNoApprovers)
	event := w.f.Event(w.f.Authority, kind.Publish, w.publishBody(hardText, "", chain)).Event
	w.f.WithView(w.f.Tenant, func(v ledger.View) {
		if err := holdPublish(t.Context(), v, event, nil); err == nil || !strings.Contains(err.Error(), "feature level 6") {
			t.Errorf("got %v, want an error that names the level", err)
		}
	})
}

func TestMembershipCountsAtTheVoteAndTheClaim(t *testing.T) {
	w := newTeam(t, 12, teamStep(1))
	id := w.ask().Request
	left := w.unlisted(id)[0]
	w.setGroups(left)
	w.want(w.vote(id, left, kind.Approve), verify.OutcomeUnauthorized, kind.ReasonNotEligible)

	w.setGroups("bob", "staff") // after the request opened
	w.want(w.relay("bob", kind.AssuranceSession, w.decision(kind.Approve, id)), verify.OutcomeUnauthorized, kind.ReasonAssurance)
	w.approve(id, "bob")
	w.setGroups("bob")
	w.want(w.claim(id), verify.OutcomeRevoked, kind.ReasonApproverGone)
	w.setGroups("bob", "sales", "staff")
	w.mustClaim(id)
	w.setGroups("bob")
	if a := w.get(id); !a.Votes[0].Counted || !a.Involves(w.id["bob"].ID) {
		t.Errorf("got votes %+v, want bob's to stay after the claim", a.Votes)
	}
}

func TestTeamStepNeedsATeam(t *testing.T) {
	w := newStaffed(t, level.V6, 1, teamStep(1))
	refused := w.want(w.askFor(500), verify.OutcomeNotFound, kind.ReasonNoApprovers)
	if hint := detail(t, kind.DecodeRefusal, refused).Hint; !strings.Contains(hint, "the agent is in no team") {
		t.Errorf("got the hint %q, want it to say that the agent has no team", hint)
	}
	w.ok(w.sign("authority", &kind.TeamBody{Account: teamAccount, Supervision: "enforce", People: kind.Union(w.ids("alice"), w.ids("bob"))}))
	id := w.ask().Request
	w.wantEligible(id, "bob")
	w.approve(id, "bob")

	w.parent = nhi.ID{0xac, 3}
	w.want(w.claim(id), verify.OutcomeRevoked, kind.ReasonApproverGone)
}

func TestQuorumAboveTheRecipients(t *testing.T) {
	w := newTeam(t, 20, teamStep(7))
	id := w.ask().Request
	voters := w.unlisted(id)[:7]
	w.approve(id, voters[:6]...)
	w.wantState(id, kind.StatePending)
	w.approve(id, voters[6])
	w.mustClaim(id)
}

func TestLaterStepsMembersWait(t *testing.T) {
	w := newTeam(t, 8, groupStep("leads"), teamStep(1))
	w.setGroups("bob", "leads")
	id := w.ask().Request
	member := w.unlisted(id)[0]
	w.wantEligible(id, "bob")
	w.want(w.vote(id, member, kind.Approve), verify.OutcomeUnauthorized, kind.ReasonNotEligible)
	w.pass(time.Hour)
	if got := w.recipients(id, TopicEscalated); len(got) != 1 || len(got[0]) != maxRecipients || slices.Contains(got[0], "bob") {
		t.Errorf("got the notices %v, want one to five members of the team", got)
	}
	w.approve(id, member)
	w.mustClaim(id)
}

func TestRecipientsOfATeam(t *testing.T) {
	w := newTeam(t, 12, teamStep(1))
	first := w.ask().Request
	others := w.unlisted(first)
	manager, recent, away := others[0], others[1], others[2]
	w.approve(first, recent)
	w.ok(w.sign(away, &kind.AwayBody{Human: w.id[away].ID, Until: w.f.Now + int64(24*time.Hour)}))
	// Bob manages the team but cannot approve, and Alice is the requester.
	w.ok(w.sign("authority", &kind.ManagersBody{Account: teamAccount, Managers: kind.Union(w.ids(manager), w.ids("alice", "bob"))}))

	id := w.ask().Request
	told := w.recipients(id, TopicRequested)[0]
	if len(told) != maxRecipients || !slices.Contains(told, manager) || !slices.Contains(told, recent) {
		t.Errorf("got the recipients %v, want five with %s and %s", told, manager, recent)
	}
	for range 4 {
		w.pass(10 * time.Minute)
	}
	reminded := w.recipients(id, TopicReminded)
	all := slices.Concat(told, reminded[0], reminded[1], []string{away})
	if slices.Sort(all); len(reminded[0]) != maxRecipients || !slices.Equal(all, slices.Sorted(slices.Values(w.members))) {
		t.Errorf("got %v and then %v, want each member who is present once", told, reminded[:2])
	}
	if !slices.Equal(reminded[2], told) {
		t.Errorf("got %v after everybody was notified, want %v again", reminded[2], told)
	}
}

func TestMembersFindTheRequest(t *testing.T) {
	w := newTeam(t, 12, teamStep(1))
	decided, pending := w.ask().Request, w.ask().Request
	w.setGroups("bob", "staff")
	w.setGroups("carol", "staff")
	bob, carol, dave := w.id["bob"].ID, w.id["carol"].ID, w.id["dave"].ID
	w.approve(decided, "carol")
	w.setGroups("carol")

	w.wantListed(ListQuery{Human: bob, State: kind.StatePending}, pending)
	w.wantListed(ListQuery{Human: bob}, pending, decided)
	w.wantListed(ListQuery{Involving: bob}, pending, decided)
	w.wantListed(ListQuery{Human: carol}, decided)
	w.wantListed(ListQuery{Involving: carol}, decided)
	w.wantListed(ListQuery{Human: dave})
	w.wantListed(ListQuery{Involving: dave})
	w.wantListed(ListQuery{Human: w.id["alice"].ID})
}

func TestAbsentMemberAndSubstituteShareASeat(t *testing.T) {
	w := newTeam(t, 2, teamStep(2))
	absent := w.members[0]
	w.ok(w.sign(absent, &kind.AwayBody{Human: w.id[absent].ID, Until: w.f.Now + int64(time.Hour), Substitute: w.id["dave"].ID}))
	id := w.ask().Request
	w.wantEligible(id, "dave", w.members[1])
	w.approve(id, "dave")
	w.want(w.vote(id, absent, kind.Approve), verify.OutcomeUnauthorized, kind.ReasonNotEligible)
}

func TestStandingGrantOfAMember(t *testing.T) {
	w := newTeam(t, 12, teamStep(1))
	for _, who := range []string{"dave", w.members[0]} { // Dave is not a member
		w.ok(w.sign(who, &kind.StandingBody{Agent: w.id["bot"].ID, Operation: "pay", Resource: "invoice:17", Uses: 1, Duration: int64(time.Hour)}))
	}
	id := w.ask().Request
	if votes := w.get(id).Votes; len(votes) != 1 || votes[0].Human != w.id[w.members[0]].ID {
		t.Errorf("got votes %+v, want only the member's", votes)
	}
	w.mustClaim(id)
}

func TestVotesAreBounded(t *testing.T) {
	w := newTeam(t, MaxApprovers+10, teamStep(1))
	id := w.ask().Request
	others := w.unlisted(id)
	for _, who := range others[:MaxApprovers] {
		w.ok(w.vote(id, who, kind.Abstain))
	}
	w.want(w.vote(id, others[MaxApprovers], kind.Approve), verify.OutcomeLimit, kind.ReasonTooMany)
	w.approve(id, w.recipients(id, TopicRequested)[0][0])
}
