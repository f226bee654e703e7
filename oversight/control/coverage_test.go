package control

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/kind"
)

// named returns an ID that nameOf turns back into its name.
func named(name string) (id nhi.ID) {
	copy(id[:], name)
	return id
}

func nameOf(id nhi.ID) string { return strings.TrimRight(string(id[:]), "\x00") }

func wantChange(t *testing.T, got Change, text, weakens string) {
	t.Helper()
	if got.Text != text || strings.Join(got.Weakens, ", ") != weakens {
		t.Errorf("got %q (%q), want %q (%q)", got.Text, got.Weakens, text, weakens)
	}
}

func TestCoverageDescribesEachEvent(t *testing.T) {
	eng, lab, home, bot, ada, bob := named("eng"), named("lab"), named("home"), named("bot"), named("ada"), named("bob")
	under := func(account, parent nhi.ID) State { return State{Type: AccountState, Subject: account, Parent: parent} }
	team := func(account nhi.ID, supervision string) State {
		return State{Type: TeamState, Subject: account, Supervision: supervision}
	}
	agent := func(list ...Delegation) State { return State{Type: AgentState, Subject: bot, Delegations: list} }
	ownedBy := func(owner nhi.ID, list ...Delegation) State {
		return State{Type: AgentState, Subject: bot, Owner: owner, Delegations: list}
	}
	from := func(person nhi.ID) Delegation {
		return Delegation{Person: person, Supervised: true, Accounts: []nhi.ID{home}}
	}
	starters := func(required bool, people ...nhi.ID) State {
		return State{Type: StartersState, Name: "ci", Required: required, People: people}
	}
	retention := func(days map[string]uint64) State { return State{Type: RetentionState, Days: days} }
	root := named("root")
	signIn := func(rules ...SignInRule) State { return State{Type: SignInState, Rules: rules} }
	devs, all := SignInRule{"devs", eng, true}, SignInRule{"all", lab, true}
	switches := func(value string) State {
		return State{Type: SwitchesState, Values: map[string]string{"least privilege": value}}
	}
	c := NewCoverage(nameOf)
	for _, step := range []struct {
		states        []State
		text, weakens string
	}{
		{[]State{under(eng, root), under(lab, root), team(eng, "enforce"), under(home, eng), agent(from(ada))}, "", ""},
		{[]State{team(lab, "record"), under(home, lab)}, "moved the account home from eng to lab; took the agent bot out of the rule (the team lab only records)", LeftRule},
		{[]State{team(lab, "off")}, "", ""},
		{[]State{under(home, eng)}, "moved the account home from lab to eng; brought the agent bot under the rule", ""},
		{[]State{agent()}, "", ""},
		{[]State{agent(from(bob))}, "gave the agent bot of ada to bob", ChangedCaller},
		{[]State{ownedBy(ada, from(ada), from(bob))}, "gave the agent bot of bob to ada", ChangedCaller},
		{[]State{ownedBy(ada, from(bob))}, "", ""},            // ada is suspended
		{[]State{ownedBy(ada, from(ada), from(bob))}, "", ""}, // and resumed
		{[]State{ownedBy(bob, from(ada), from(bob))}, "gave the agent bot of ada to bob", ChangedCaller},
		{[]State{agent(from(bob), Delegation{Person: bob})}, "took the agent bot out of the rule (no supervision)", LeftRule},
		{[]State{signIn(), switches("on")}, "", ""},
		{[]State{signIn(devs, all)}, "sent the group devs to eng; sent the group all to lab", ""},
		{[]State{signIn(all, devs)}, "put the group all before devs", OpenedExit},
		{[]State{signIn(devs, all)}, "put the group devs before all", ""},
		{[]State{signIn(SignInRule{"ops", lab, true}, devs, all)}, "sent the group ops to lab; put the group ops before devs, all", OpenedExit},
		{[]State{signIn(devs, all)}, "removed the sign-in rule of the group ops, which led to lab", ""},
		{[]State{signIn(SignInRule{"devs", root, true}, all)}, "changed the sign-in rule of the group devs from eng to the top level", OpenedExit},
		{[]State{switches("off")}, "turned least privilege from on to off", ""},
		{[]State{starters(true)}, "required a known starter for the jobs of the workload ci, unless their JWT names none", ""},
		{[]State{starters(true, bob)}, "changed whom the CI users of the workload ci stand for, from none to bob", ChangedCaller},
		{[]State{starters(false, bob)}, "let jobs of the workload ci ask for approval without a known starter", ChangedCaller},
		{[]State{retention(map[string]uint64{"usage": 90})}, "set the retention of usage to 90 days", ""},
		{[]State{retention(map[string]uint64{"arguments": 1, "usage": 90})}, "changed the retention of arguments from no limit to 1 day", ShortenedRetention},
		{[]State{retention(map[string]uint64{"arguments": 30, "usage": 90})}, "changed the retention of arguments from 1 day to 30 days", ""},
	} {
		for _, s := range step.states {
			c.Add(new(Link), &s)
		}
		got, _ := c.Settle()
		wantChange(t, got, step.text, step.weakens)
	}
}

func TestOnlyASubstituteFromOutsideWidensTheApprovers(t *testing.T) {
	ada, bob, eve := named("ada"), named("bob"), named("eve")
	h := NewHistoryV2(nameOf)
	add := func(kindName string, f Facts) Change {
		c, err := h.Add(&Link{Kind: kindName}, &f, nil)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	add(kind.SetTeam, Facts{Subject: named("eng"), State: "enforce", Groups: []string{"leads"}})
	add(KindPerson, Facts{Subject: ada, Groups: []string{"leads", "chess"}})
	add(KindPerson, Facts{Subject: bob, Groups: []string{"leads"}})
	add(KindPerson, Facts{Subject: eve, Groups: []string{"chess"}})
	wantChange(t, add(kind.Away, Facts{Subject: ada, People: []nhi.ID{bob}}), "made bob the substitute of ada", "")
	wantChange(t, add(kind.Away, Facts{Subject: ada, People: []nhi.ID{eve}}),
		"made eve, who is not known to approve the same calls, the substitute of ada", WidenedApprovers)
	add(kind.SetTeam, Facts{Subject: named("pay"), State: "enforce", People: []nhi.ID{ada}})
	wantChange(t, add(kind.Away, Facts{Subject: ada, People: []nhi.ID{bob}}),
		"made bob, who is not known to approve the same calls, the substitute of ada", WidenedApprovers)
}
