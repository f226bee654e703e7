package team

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/policy"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

var splitOff, splitAgain, bystander = nhi.ID{0x51}, nhi.ID{0x52}, nhi.ID{0x53}

func afterSplit(t *testing.T, s *policy.Source, from, to nhi.ID) *policy.Source {
	t.Helper()
	next := *s
	if err := (lineage{from, to}).extend(&next); err != nil {
		t.Fatal(err)
	}
	return &next
}

// allows evaluates hard rules for an agent of a team.
func allows(t *testing.T, hard string, team nhi.ID, action string) bool {
	t.Helper()
	engine, err := authz.Compile(authz.Bundle{Hard: []byte(hard)})
	if err != nil {
		t.Fatalf("%v in:\n%s", err, hard)
	}
	return engine.Decide(&authz.Request{
		PrincipalType: authz.TypeAgent, Principal: nhi.ID{8}.String(), Groups: enforcing(team).Groups(), Action: action,
		ResourceType: authz.TypeAccount, Resource: nhi.ID{9}.String(), Accounts: []string{team.String()},
		Context: map[string]authz.Value{"model": authz.String("o3")},
	}, nil, nil, authz.Epochs{}).Outcome == authz.Allow
}

func TestRulesFollowASplit(t *testing.T) {
	long := strings.Repeat("x", maxRuleID-1)
	hard := authz.DefaultHard + strings.NewReplacer("OLD", eng.Account.String(), "OTHER", bystander.String(), "LONG", long).Replace(`
// Not for OLD.
@id("when") @reason("OLD may not") forbid (principal, action == Action::"a", resource) when { principal in Group::"team/OLD" };
@id("unless") forbid (principal, action == Action::"b", resource) unless { principal in Group::"team/OLD" };
@id("list") forbid (principal, action == Action::"c", resource) when { resource in [Account::"OTHER",
  Account::"OLD"] };
@id("LONG1") forbid (principal in Group::"team/OLD", action == Action::"d", resource);
@id("LONG2") forbid (principal, action == Action::"e", resource in Account::"OLD") when { context has model };
@id("other") forbid (principal, action == Action::"f", resource) when { principal in Group::"team/OTHER" };
`)
	before := &policy.Source{Hard: policy.ForbidModels(hard, eng.Account, []string{"o3"}, nil)}
	after := afterSplit(t, afterSplit(t, before, eng.Account, splitOff), splitOff, splitAgain)
	for _, action := range []string{"a", "b", "c", "d", "e", "f", "inference.reserve"} {
		want := allows(t, before.Hard, eng.Account, action)
		if want == allows(t, before.Hard, splitOff, action) && action != "f" {
			t.Errorf("%s: no rule tells the old team from others", action)
		}
		for _, team := range []nhi.ID{eng.Account, splitOff, splitAgain} {
			if got := allows(t, after.Hard, team, action); got != want {
				t.Errorf("%s for %s: got allowed %t, want %t, in:\n%s", action, team, got, want, after.Hard)
			}
		}
		if allows(t, after.Hard, bystander, action) != allows(t, before.Hard, bystander, action) {
			t.Errorf("%s: the split changed the result for another team", action)
		}
	}
	if got := policy.ForbiddenModels(after.Hard); len(got) != 3 || !slices.Equal(got[splitAgain], []string{"o3"}) {
		t.Errorf("got %v, want the Models page to know all three teams", got)
	}
}

func TestSplitRefusesARuleThatCannotFollow(t *testing.T) {
	for _, condition := range []string{`resource == Account::"%s"`, `context.team == "%s"`, `resource in Account::"%[1]s" || context.team like "*%[1]s"`} {
		s := &policy.Source{Soft: `@id("mine") @oversight("owner") forbid (principal, action, resource) when { ` + fmt.Sprintf(condition, eng.Account) + ` };`}
		if err := (lineage{eng.Account, splitOff}).extend(s); err == nil || !strings.Contains(err.Error(), "the rule mine") {
			t.Errorf("%s: got %v, want an error that names the rule", condition, err)
		}
	}
}

func TestSetupKeepsTheSandboxesOfASplit(t *testing.T) {
	template := coder(t)
	template.Teams = append(template.Teams, bystander)
	published, _ := afterSetup(t, &policy.Source{Hard: authz.DefaultHard}, template)
	split := afterSplit(t, afterSplit(t, published, eng.Account, splitOff), splitOff, splitAgain)
	if next, _ := afterSetup(t, split, template); next.Hard != split.Hard || next.Soft != split.Soft {
		t.Errorf("setup changes the policy after a split, from:\n%s\nto:\n%s", split.Hard, next.Hard)
	}
	wantTemplates := func(s *policy.Source, coder policy.Outcome) {
		t.Helper()
		for _, team := range []nhi.ID{splitOff, splitAgain} {
			wantInRun(t, s, enforcing(team), "sandbox.create", "account:"+team.String(), fields{}, coder)
			wantInRun(t, s, enforcing(team), "sandbox.create", "account:"+team.String(), fields{"template": "by-hand"}, policy.Deny)
		}
	}
	wantTemplates(split, policy.Allow)

	template.Teams = []nhi.ID{bystander}
	withdrawn, _ := afterSetup(t, split, template)
	wantTemplates(withdrawn, policy.Deny)
	none, _ := afterSetup(t, split)
	wantTemplates(none, policy.Deny)
}

func TestSplitDividesTheBudget(t *testing.T) {
	const dollar = 1e9
	counters := limits.Counters{
		{Account: eng.Account[:], Meter: "cost_usd", Period: "month", Mode: "block", LimitSet: 500 * dollar, Remaining: 300 * dollar, Thresholds: []uint32{50}},
		&cretov1.Counter{Account: eng.Account[:], Meter: "calls", Period: "day", Mode: "block", LimitSet: 7},
	}
	s := Split{From: eng.Account, Account: splitOff, OldBudget: "500USD/month", Budget: "100USD/month"}
	quotas, rest, err := s.divide(counters)
	if err != nil || len(quotas) != 2 || rest.Account != eng.Account || rest.Limit != 400*dollar {
		t.Fatalf("got %+v, %+v, %v; want two quotas, and 400 USD left", quotas, rest, err)
	}
	if q := quotas[0]; q.Account != splitOff || q.Limit != 100*dollar || !slices.Equal(q.Thresholds, []uint16{50}) || quotas[1].Account != splitOff || quotas[1].Limit != 7 {
		t.Errorf("got %+v, want 100 USD with the old alerts, and a copy of the other limit", quotas)
	}
	for budget, want := range map[string]string{"300USD/month": "only 300.00 USD left", "": "enter the new", "5USD/day": "currency and period", "5EUR/month": "currency and period"} {
		s.Budget = budget
		if _, _, err := s.divide(counters); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", budget, err, want)
		}
	}
	s.Budget, s.Additional = "900USD/month", true
	if quotas, rest, err := s.divide(counters); err != nil || rest != nil || quotas[0].Limit != 900*dollar {
		t.Errorf("got %+v, %+v, %v; want 900 USD, and no change of the old budget", quotas, rest, err)
	}
}
