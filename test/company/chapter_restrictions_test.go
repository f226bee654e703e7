//go:build linux

package company

import (
	"os"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/internal/expect"
)

const paymentRule = `@id("large-payments") @oversight("finance")
forbid (principal, action == Action::"pay", resource) when { context.amount > 50000 };
`

// restrictionsStay: supervision reaches an engineer who is signed in already, and neither a second
// group nor another tool takes it away without a word.
func restrictionsStay(t *testing.T, c *company) {
	o := c.operator
	const plain, strict = "{name: interns, group: interns, budget: 90USD/month}", "{name: interns, group: interns, budget: 90USD/month, supervision: enforce}"
	o.edit(t, "teams:\n", "teams:\n  - "+plain+"\n")
	wantText(t, o.try(t, "setup", "creto.yaml", "--yes").String(), "logs the tool calls of these teams: interns")

	t.Log("An intern is also in the group of a later team that enforces.")
	iris, ivo := c.newPerson("iris", "interns"), c.newPerson("ivo", "interns")
	c.directory.addGroup(t, "interns", iris, ivo)
	c.directory.claimGroups(iris, "interns", "engineering")
	ivo.signIn(t)
	wantText(t, iris.tryLogin(t).stderr, `whose supervision is off, although your group "engineering" has enforce`)
	wantText(t, o.authority.try(t, "doctor", "--tenant-only").stdout, `in the team of group "interns"`)
	wantText(t, iris.try(t, "activity").stderr, `Not recorded: the shell commands and file edits of "interns"`)

	t.Log("Her team begins to enforce, and her next session has the hook without a new login.")
	o.edit(t, plain, strict)
	o.try(t, "setup", "creto.yaml", "--yes")
	session := iris.runClaude(t)
	session.wantWaits(t, forcePush)

	t.Log("Finance applies files with only its own rules, and sign-in rules that lack the teams.")
	expect.NoError(t, os.MkdirAll(o.path("finance/policy"), 0o755))
	o.authority.creto(t, "export", "-f", o.path("before"))
	o.write(t, "finance/config.yaml", "policy: {dir: policy}\nsign_in: {inference_url: "+c.url+"/inference/v1, rules: []}\n")
	o.write(t, "finance/policy/hard.cedar", `@id("permit") permit (principal, action, resource);`)
	o.write(t, "finance/policy/soft.cedar", paymentRule)
	o.write(t, "finance/policy/chains.yaml", "- {name: finance, steps: [{groups: [engineering], approve: 1, timeout: 1h}]}\n")
	applied := o.authority.try(t, "apply", "-f", o.path("finance"), "--yes")
	wantText(t, applied.stderr, "rule destructive-git", "chain team-approvers", `the sign-in rule "interns" stays`)
	if again := o.authority.try(t, "diff", "-f", o.path("finance")); applied.code != 0 || again.code != 0 {
		t.Errorf("want the files applied, and no difference afterward:\n%s\n%s", applied, again)
	}
	iris.login(t)
	request := iris.runClaude(t).wantWaits(t, forcePush)
	ivo.decide(t, request, "deny")
	if plan := o.try(t, "setup", "creto.yaml").String(); strings.Contains(plan, "publish the policy") {
		t.Errorf("setup has rules to add again:\n%s", plan)
	}

	t.Log("A plan that prunes names each rule, and so does the publication of an earlier export.")
	wantText(t, o.authority.try(t, "diff", "-f", o.path("finance"), "--prune", "-o", "json").stdout, `"rule destructive-git"`, "no access")
	wantText(t, o.authority.try(t, "policy", "publish", "--dir", o.path("before/policy")).stderr, "removes rule large-payments, chain finance")
}
