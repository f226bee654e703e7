package rules

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/kind"
)

func checkDifferences(t *testing.T, before, after *Policy, want ...Difference) {
	t.Helper()
	if got := before.Compare(after, personName); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func weakens(differences []Difference) bool {
	return slices.ContainsFunc(differences, func(d Difference) bool { return d.Effect != Neutral })
}

// ofRules returns a policy with each rule in the set to which it belongs.
func ofRules(t *testing.T, rules ...string) *Policy {
	t.Helper()
	var b kind.PublishBody
	for _, text := range rules {
		if strings.Contains(text, "@oversight") {
			b.Soft += text + ";\n"
		} else if text != "" {
			b.Hard += text + ";\n"
		}
	}
	return parse(t, b)
}

func TestExceptionForATeam(t *testing.T) {
	healthy := parse(t, starter(t))
	exempt := parse(t, withException(t, starter(t), engineering))
	checkDifferences(t, healthy, exempt, Difference{"loosened the rule destructive-git", WeakensRule})
	checkDifferences(t, exempt, healthy, Difference{"tightened the rule destructive-git", Neutral})
	checkDifferences(t, healthy, parse(t, starter(t)))
}

func TestFirstPublication(t *testing.T) {
	if got := Default().Compare(parse(t, starter(t)), personName); len(got) == 0 || weakens(got) {
		t.Errorf("the starter's differences are %v", got)
	}
	egress := `@id("net") permit (principal, action in Action::"egress", resource)`
	checkDifferences(t, Default(), ofRules(t, egress),
		Difference{"removed the permit default-permit", Neutral}, Difference{"added the permit net", WeakensRule})
}

// The rules are those that setup updates from release 0.6. The last update also lists more commands.
func TestStarterUpdates(t *testing.T) {
	const (
		head    = `@id("r") @oversight("tools") forbid (principal, `
		enforce = `, resource) when { principal in Group::"supervision/enforce" } `
		tool    = head + `action in Action::"tool"` + enforce
		bash    = head + `action == Action::"tool.Bash"` + enforce
		run     = ` unless { principal in Group::"supervision/sandbox" }`
		read    = ` unless { context has parsed && context.parsed.effects.containsAny(["github-read", "version-only"]) }`
	)
	unlisted := func(effects, commands string) string {
		return bash + `unless { context has parsed && context.parsed.understood && !context.parsed.effects.` + effects +
			` && [` + commands + `].containsAll(context.parsed.commands) }` + read + run
	}
	fetch := `containsAny(["other-remote", "other-task"]) && (context.parsed has directory || !context.parsed.commands.contains("git fetch"))`
	tightened := Difference{"tightened the rule r", Neutral}
	for _, c := range []struct {
		before, after string
		want          Difference
	}{
		{
			tool + `when { context has parsed && context.parsed.effects.containsAny(["data-destroy", "infrastructure-destroy"]) }`,
			head + `action in [Action::"tool", Action::"mcp"]` + enforce + `when {
				context has parsed && action in Action::"tool" &&
				context.parsed.effects.containsAny(["data-destroy", "destructive-verb", "infrastructure-destroy"]) ||
				context has mcp_parsed && action in Action::"mcp" && context.mcp_parsed.effects.contains("destructive-verb") }`,
			tightened,
		},
		{
			tool + `when { context has parsed && context.parsed.effects.containsAny(["delete-maybe-outside", "git-discard"]) }` + run,
			tool + `when { context has parsed && context.parsed.effects.containsAny(["delete-maybe-outside", "git-discard", "local-delete"]) }` + run,
			tightened,
		},
		{unlisted(`contains("other-task")`, `"ls"`), unlisted(fetch, `"git fetch", "ls"`), Difference{"changed the rule r", WeakensRule}},
	} {
		checkDifferences(t, ofRules(t, c.before), ofRules(t, c.after), c.want)
	}
}

func TestShorterAllowListOfTheStarter(t *testing.T) {
	shorter := starter(t)
	shorter.Soft = strings.Replace(shorter.Soft, `"go build", `, "", 1)
	checkDifferences(t, parse(t, starter(t)), parse(t, shorter), Difference{"tightened the rule unlisted-command", Neutral})
	checkDifferences(t, parse(t, shorter), parse(t, starter(t)), Difference{"loosened the rule unlisted-command", WeakensRule})
}

// In each pair, the second rule matches more. That tightens a forbid and loosens a permit.
func TestImplication(t *testing.T) {
	const all = "(principal, action, resource) "
	for _, pair := range [][2]string{
		{all + `when { context.a } when { context.b }`, all + `when { context.a }`},
		{all + `when { context has a } unless { context has b }`, all + `unless { context has b }`},
		{all + `when { context has a && context has b }`, all + `when { context has b || context has c }`},
		{all + `when { !(context has a || context has b) }`, all + `unless { context has a }`},
		{all + `when { context.s.contains("a") }`, all + `when { context.s.containsAny(["b", "a"]) }`},
		{all + `when { context.s.containsAll(["a", "b"]) }`, all + `when { context.s.containsAll(["b"]) }`},
		{all + `unless { ["a", "b"].containsAll(context.s) }`, all + `unless { ["b"].containsAll(context.s) }`},
		{all + `when { context.x == "a" }`, all + `when { ["b", "a"].contains(context.x) }`},
		{all + `when { context.x like "a*" }`, all + `when { context.x like "b*" || context.x like "a*" }`},
		{all + `when { context.n > 100 }`, all + `when { 100 <= context.n }`},
		{all + `when { if context has a then context.a < 5 else false }`, all + `when { context has a && context.a <= 5 }`},
		{`(principal, action == Action::"tool.Bash", resource)`, `(principal, action in Action::"tool", resource)`},
		{`(principal, action in [Action::"tool"], resource)`, `(principal, action in [Action::"mcp", Action::"tool"], resource)`},
		{`(principal is Agent in Group::"g", action, resource)`, `(principal in Group::"g", action, resource)`},
	} {
		t.Run(pair[0], func(t *testing.T) {
			rule := func(effect string, i int) *Policy { return ofRules(t, `@id("r") `+effect+pair[i]) }
			checkDifferences(t, rule("forbid", 0), rule("forbid", 1), Difference{"tightened the rule r", Neutral})
			checkDifferences(t, rule("forbid", 1), rule("forbid", 0), Difference{"loosened the rule r", WeakensRule})
			checkDifferences(t, rule("permit", 1), rule("permit", 0), Difference{"tightened the permit r", Neutral})
			checkDifferences(t, rule("permit", 0), rule("permit", 1), Difference{"loosened the permit r", WeakensRule})
		})
	}
}

func TestRuleChanges(t *testing.T) {
	const (
		pay    = `(principal, action == Action::"pay", resource) `
		hard   = `@id("r") forbid ` + pay
		tools  = `@oversight("tools") ` + hard
		owner  = `@oversight("owner") ` + hard
		permit = `@id("r") permit ` + pay
	)
	for _, c := range []struct {
		before, after, text string
		effect              Effect
	}{
		{tools, "", "removed the rule r", WeakensRule},
		{"", tools, "added the rule r", Neutral},
		{permit, "", "removed the permit r", Neutral},
		{"", permit, "added the permit r", WeakensRule},
		{hard, permit, "turned the rule r into a permit", WeakensRule},
		{permit, hard, "turned the permit r into a forbid", Neutral},
		{tools, hard, "changed the rule r from asking the chain tools to refusing", Neutral},
		{hard, tools, "changed the rule r from refusing to asking the chain tools", WeakensRule},
		{owner, tools, "changed the rule r from asking the owner to asking the chain tools", Neutral},
		{tools, owner, "changed the rule r from asking the chain tools to asking the owner", WeakensRule},
		{tools, `@oversight("b") ` + hard, "changed the rule r from asking the chain tools to asking the chain b", WidensApprovers},
		{tools, "// Why.\n" + tools, "changed only the comments or layout of the rules", Neutral},
		{tools, `@reason("Why.") ` + tools, "changed @reason of the rule r", Neutral},
		{tools, `@summary("read a file") ` + tools, "changed @summary of the rule r", WeakensRule},
		{tools, `@edits("second-person") ` + tools, "changed @edits of the rule r", Neutral},
		{`@edits("") ` + tools, tools, "changed @edits of the rule r", WeakensRule},
		{tools + `when { context.n > 100 }`, tools + `when { context.n > 500 }`, "loosened the rule r (100 to 500)", WeakensRule},
		{tools + `when { !context.ok }`, tools + `unless { context.ok || false }`, "reworded the rule r", Neutral},
		// Without the argument, the old rule failed, which denied the call.
		{tools + `when { context.n > 1 }`, tools + `when { context has n && context.n > 1 }`, "loosened the rule r", WeakensRule},
	} {
		checkDifferences(t, ofRules(t, c.before), ofRules(t, c.after), Difference{c.text, c.effect})
	}
	renamed := strings.Replace(tools, `"r"`, `"s"`, 1)
	added := Difference{"added the rule s", Neutral}
	checkDifferences(t, ofRules(t, tools), ofRules(t, renamed), Difference{"removed the rule r, whose calls the rule s covers", Neutral}, added)
	checkDifferences(t, ofRules(t, hard), ofRules(t, renamed), Difference{"removed the rule r", WeakensRule}, added)
	checkDifferences(t, ofRules(t, `@edits("") `+tools), ofRules(t, renamed), Difference{"removed the rule r", WeakensRule}, added)
}

// Cedar alone would call these changes tighter or equal, but authz gives them more meaning.
func TestChangesThatOnlyLookStricter(t *testing.T) {
	rule := func(effect, action, clauses string) string {
		return fmt.Sprintf(`@id("r") %s (principal, action %s, resource) %s`, effect, action, clauses)
	}
	const (
		connect    = `== Action::"egress.connect"`
		request    = `== Action::"egress.request"`
		egress     = `in Action::"egress"`
		ask        = `@oversight("tools") forbid`
		connection = `@id("c") permit (principal, action == Action::"egress.connect", resource)`
	)
	everything := rule("permit", "", "")
	for name, pair := range map[string][2]string{
		"names egress":             {everything, rule("permit", egress, "")},
		"names a secret":           {everything, rule("permit", `== Action::"secret.use"`, "")},
		"names publishing":         {everything, rule("permit", `== Action::"policy.publish"`, "")},
		"names hosted tools":       {everything, everything + `when { context has hosted_tools }`},
		"names a port":             {rule("permit", connect, ""), rule("permit", connect, `unless { context.port == 22 }`)},
		"removes a request permit": {rule("permit", request, `when { context.method == "GET" }`), ""},
		"waits for a later step":   {rule("forbid", connect, ""), rule("forbid", egress, `when { context has path || !(context has path) }`)},
		"asks once per connection": {rule(ask, request, ""), rule(ask, egress, "")},
		"reads decimals":           {rule("forbid", "", `when { context.n == 5 }`), rule(`@decimals("n") forbid`, "", `when { context.n == 5 }`)},
	} {
		if got := ofRules(t, connection, pair[0]).Compare(ofRules(t, connection, pair[1]), personName); !weakens(got) {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestTotals(t *testing.T) {
	total := kind.Total{Name: "n", Operations: []string{"pay"}, Scope: kind.ScopeTenant, Period: kind.PeriodDay}
	daily := parse(t, kind.PublishBody{Hard: authz.DefaultHard, Totals: encodeTotals(t, total)})
	total.Period = kind.PeriodHour
	hourly := parse(t, kind.PublishBody{Hard: authz.DefaultHard, Totals: encodeTotals(t, total)})
	checkDifferences(t, Default(), daily, Difference{"added the running total n", Neutral})
	checkDifferences(t, daily, Default(), Difference{"removed the running total n", WeakensRule})
	checkDifferences(t, daily, hourly, Difference{
		"changed the running total n from (the number of calls of pay, for each tenant, in the calendar day) " +
			"to (the number of calls of pay, for each tenant, in the calendar hour)", WeakensRule,
	})
}

func TestUnfinishedProofIsAWeakening(t *testing.T) {
	// All of a precede all of b, so the diagram of the pairs has 2^n nodes.
	rule := func(n int, clause string) *Policy {
		var first, pairs []string
		for i := range n {
			first = append(first, fmt.Sprintf("context has a%d", i))
			pairs = append(pairs, fmt.Sprintf("context has a%d && context has b%d", i, i))
		}
		return ofRules(t, fmt.Sprintf(`@id("r") forbid (principal, action, resource) when { %s } when { %s } %s`,
			strings.Join(first, " || "), strings.Join(pairs, " || "), clause))
	}
	const exception = "unless { context has x }"
	checkDifferences(t, rule(4, exception), rule(4, ""), Difference{"tightened the rule r", Neutral})
	checkDifferences(t, rule(60, exception), rule(60, ""), Difference{"changed the rule r", WeakensRule})
}

func TestLargestPoliciesAreCompared(t *testing.T) {
	many := func(prefix string) *Policy {
		var rules []string
		for i := range 800 {
			rules = append(rules, fmt.Sprintf(`@id("%s%d")forbid(principal,action,resource)when{context.%[1]s==%[2]d}`, prefix, i))
		}
		return ofRules(t, rules...)
	}
	effects := make(map[Effect]int)
	for _, d := range many("a").Compare(many("b"), personName) {
		effects[d.Effect]++
	}
	if effects[WeakensRule] != 800 || effects[Neutral] != 800 {
		t.Errorf("the effects are %v, want 800 removed and 800 added rules", effects)
	}
}
