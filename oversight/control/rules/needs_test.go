package rules

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/callerteam"
	"github.com/creto-systems/creto/oversight/kind"
	callorigin "github.com/creto-systems/creto/oversight/origin"
	"github.com/creto-systems/creto/oversight/policy"
	"github.com/creto-systems/creto/oversight/toolinput"
)

// Once version 2 of the record is released, a difference here needs a new version, not new contexts.
func TestFrozenContextsEqualTheClassifiers(t *testing.T) {
	if !slices.Equal(setNames, toolinput.SetNames()) {
		t.Errorf("the sets are %q, and the classifier's are %q", setNames, toolinput.SetNames())
	}
	from, err := callorigin.FromFields(origin)
	if err != nil {
		t.Fatal(err)
	}
	references, err := json.Marshal(from.References())
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range calls {
		req := &authz.Request{Action: operation, Arguments: &authz.Arguments{JSON: c.arguments().JSON, References: references}}
		live, _ := toolinput.Parse(req)
		if digest(live) != digest(c.parsed()) {
			t.Errorf("%s: the classifier gives %+v", c.command, toolinput.Describe(req))
		}
	}
}

func digest(v authz.Value) [32]byte {
	return (&authz.Request{Context: map[string]authz.Value{"parsed": v}}).Digest()
}

func summary(needs []Need) (lines []string) {
	for _, n := range needs {
		lines = append(lines, n.Needs+": "+strings.Join(n.Rules, " "))
	}
	return lines
}

func forAllCalls(line string) []string { return slices.Repeat([]string{line}, len(calls)) }

func TestNeedsOfTheStarter(t *testing.T) {
	enforced := []string{
		"second person: destructive-git", "second person: destructive-git", "second person: delete-outside-project",
		"second person: infrastructure-and-data", "second person: publishing", "second person: downloaded-code",
		"second person: supervision", "second person: unchecked-command",
	}
	exempt := append([]string{"owner: unlisted-command", "owner: unlisted-command"}, enforced[2:]...)
	exception := withException(t, starter(t), engineering)
	pruned := kind.PublishBody{Hard: starter(t).Hard}
	for _, c := range []struct {
		name        string
		body        kind.PublishBody
		team        nhi.ID
		supervision string
		want        []string
	}{
		{"enforce", starter(t), engineering, callerteam.Enforce, enforced},
		{"record", starter(t), engineering, callerteam.Record, forAllCalls("nobody: permit")},
		{"no team", starter(t), nhi.ID{}, callerteam.Enforce, forAllCalls("nobody: permit")},
		{"exempt team", exception, engineering, callerteam.Enforce, exempt},
		{"other team", exception, nhi.ID{0xf}, callerteam.Enforce, enforced},
		{"no approval rules", pruned, engineering, callerteam.Enforce, forAllCalls("nobody: permit")},
		{"no rules", kind.PublishBody{}, engineering, callerteam.Enforce, forAllCalls("refused: ")},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := parse(t, c.body).Needs(c.team, c.supervision)
			if !slices.Equal(summary(got), c.want) {
				t.Errorf("got %q, want %q", summary(got), c.want)
			}
			checkAgainstServer(t, c.body, callerteam.Team{Account: c.team, Supervision: c.supervision}, got)
		})
	}
}

// checkAgainstServer evaluates the calls with the server's own request and decision.
func checkAgainstServer(t *testing.T, b kind.PublishBody, team callerteam.Team, needs []Need) {
	t.Helper()
	p, err := policy.Compile(&b)
	if err != nil {
		t.Fatal(err)
	}
	who := policy.AnyAgent()
	who.Team = team
	words := map[policy.Outcome]string{policy.Allow: Nobody, policy.Confirm: Owner, policy.Approval: SecondPerson, policy.Deny: Refused, policy.Error: Unknown}
	for _, n := range needs {
		r, err := p.Evaluate(who, policy.Action{
			Operation: operation, Resource: "account:" + nhi.ID{9}.String(), Ancestors: []nhi.ID{team.Account},
			Parameters: map[string]string{"command": n.Command}, Origin: origin,
		})
		if err != nil {
			t.Fatal(err)
		}
		if words[r.Outcome] != n.Needs || !slices.Equal(r.Deciding, n.Rules) {
			t.Errorf("%s needs %s by %q, but the server decides %s by %q", n.Call, n.Needs, n.Rules, r.Outcome, r.Deciding)
		}
	}
}

func TestEverySecondPersonRuleOfTheStarterHasACall(t *testing.T) {
	p := parse(t, starter(t))
	missing := make(map[string]bool)
	for _, r := range p.rules {
		if r.chain != "" && !r.asksOwner && r.names(operation) {
			missing[r.id] = true
		}
	}
	for _, n := range p.Needs(engineering, callerteam.Enforce) {
		for _, id := range n.Rules {
			delete(missing, id)
		}
	}
	if len(missing) > 0 {
		t.Errorf("no call matches %q", slices.Sorted(maps.Keys(missing)))
	}
}

func TestNeeds(t *testing.T) {
	soft := func(chain, clauses string) kind.PublishBody {
		text := fmt.Sprintf(`@id("r") @oversight(%q) forbid (principal, action == Action::"tool.Bash", resource) %s;`, chain, clauses)
		return kind.PublishBody{Hard: authz.DefaultHard, Soft: text}
	}
	ownChain := soft("owner", "")
	ownChain.Chains = encodeChains(t, kind.AskOwner(ada))
	total := kind.Total{Name: "n", Operations: []string{operation}, Scope: kind.ScopeAgent, Window: int64(time.Hour)}
	counted := soft("tools", "when { context.totals.n > 5 }")
	counted.Totals = encodeTotals(t, total)
	total.Amount = "amount"
	summed := kind.PublishBody{Hard: authz.DefaultHard, Totals: encodeTotals(t, total)}
	id := engineering.String()
	for name, c := range map[string]struct {
		body kind.PublishBody
		want string
	}{
		"the owner":               {soft("owner", ""), "owner: r"},
		"a chain named owner":     {ownChain, "second person: r"},
		"a hard forbid":           {kind.PublishBody{Hard: authz.DefaultHard + `@id("no") forbid (principal, action, resource);`}, "refused: no"},
		"a rule reads a total":    {counted, "unknown: r"},
		"a total needs an amount": {summed, "unknown: total:n"},
		"an exempt account":       {soft("tools", `unless { resource in Account::"`+id+`" }`), "nobody: default-permit"},
		"an escaped ID":           {soft("tools", fmt.Sprintf(`unless { principal in Group::"team/\u{%x}%s" }`, id[0], id[1:])), "nobody: default-permit"},
		"a rule for the stand-in": {soft("tools", fmt.Sprintf(`when { principal == Agent::"%s" }`, Default().unnamedID(1))), "nobody: default-permit"},
	} {
		got := summary(parse(t, c.body).Needs(engineering, callerteam.Enforce))
		if !slices.Equal(got, forAllCalls(c.want)) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
	if got := summary(Default().Needs(engineering, "sandbox")); !slices.Equal(got, forAllCalls("unknown: ")) {
		t.Errorf("an invalid supervision gives %q", got)
	}
}

func TestTeamsThatNoRuleNamesShareAResult(t *testing.T) {
	p := parse(t, withException(t, starter(t), engineering))
	for i := range 200 {
		team := nhi.ID{byte(i + 1)}
		want := "destructive-git"
		if team == engineering {
			want = "unlisted-command"
		}
		rules := p.Needs(team, callerteam.Enforce)[0].Rules
		if rules[0] != want {
			t.Fatalf("team %d: the rule is %s, want %s", i, rules[0], want)
		}
		rules[0] = "changed by the caller"
	}
	if len(p.needs) != 2 {
		t.Errorf("the calls were evaluated for %d callers, want 2", len(p.needs))
	}
}
