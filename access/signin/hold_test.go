package signin

import (
	"testing"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

func TestHeldPersonGetsNothing(t *testing.T) {
	held := &kind.PersonBody{Human: ada, Subject: nhi.Digest{1}, Rule: "engineering", Groups: []string{"finance"}, Matches: []nhi.ID{{7}}}
	old := newFixture(t, level.V4)
	old.Want(verify.OutcomeInvalid, old.byNode(held))
	old.Want(verify.OutcomeInvalid, old.Submit(old.Event(old.Authority, kind.Person, held))...)

	w := newFixture(t, level.JoinedPeople)
	for _, team := range []nhi.ID{engineering, research} {
		w.administer(meterkind.Account, meterkind.AccountBody{ID: team, Type: "team"})
		w.administer(meterkind.Set, budget(1000).Quota(team))
	}
	w.administer(kind.Rules, rules(50))
	w.Accepted(w.byNode(held))
	w.Want(verify.OutcomeUnauthorized, w.person("engineering", "finance"))
	w.Want(verify.OutcomeUnauthorized, w.byNode(&kind.AgentBody{Human: ada, Agent: agent, Account: account}))
	w.WithView(w.Tenant, func(v ledger.View) {
		who, _ := registry.ResolveIdentity(ledger.RegistryView(v), ada, v.NextIndex())
		if roles, members := ledger.RolesOf(v, who), people.Members(v, "finance", 1); roles != 0 || len(members) > 0 || people.Active(v, ada) {
			t.Errorf("got roles %s and group members %v, want none, and an inactive person", roles, members)
		}
	})
}

func TestExistingPersonIsHeldOnlyIfAJoinCanEndIt(t *testing.T) {
	bob := nhi.ID{7}
	hold := func(human nhi.ID, subject byte, match nhi.ID) *kind.PersonBody {
		return &kind.PersonBody{Human: human, Subject: nhi.Digest{subject}, Matches: []nhi.ID{match}}
	}
	isHeld := func(w *world) (held bool) {
		w.WithView(w.Tenant, func(v ledger.View) { held = people.Held(v, ada) })
		return held
	}
	old := newWorldAt(t, level.V7)
	old.Accepted(old.byNode(hold(ada, 1, bob)))
	if isHeld(old) {
		t.Error("an existing person is held below level 8")
	}

	w := newWorldAt(t, level.OneVote)
	w.Want(verify.OutcomeConflict, w.byNode(hold(ada, 1, bob))) // who is not linked
	w.Want(verify.OutcomeConflict, w.byNode(hold(ada, 1, ada)))
	w.Accepted(w.byNode(&kind.PersonBody{Human: bob, Subject: nhi.Digest{2}, Rule: "engineering"}))
	w.Accepted(w.byNode(hold(ada, 1, bob)))
	if !isHeld(w) {
		t.Error("the person is not held")
	}
	w.Want(verify.OutcomeUnauthorized, w.byNode(w.tokenBody()))
	w.Want(verify.OutcomeConflict, w.byNode(hold(bob, 2, ada)))
}
