//go:build linux

package company

import (
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/creto-systems/creto/test/internal/expect"
)

const (
	treasuryTeam = "  - {name: treasury, group: treasury, budget: 90USD/month, supervision: enforce,\n" +
		"     workloads: [{name: payout, owner: ines@example.com, starter: optional, claims: {repository_id: 10, event_name: schedule}}]}\n"
	generalTeam = "  - {name: general, group: everyone, budget: 90USD/month, supervision: record}\n"
)

// escapeStory has the people of waysAroundTheRule, and collects what the auditor must find.
type escapeStory struct {
	*company
	ines, auditor *person

	escapes []string // rows of escapes.csv
	outside []string // rows of outside.csv
	mailed  []string // changes, each with its author
}

// waysAroundTheRule: the team treasury enforces, and general only records. A force-push runs without a
// second person in ten ways, each of which is then undone. The auditor's record has every one.
func waysAroundTheRule(t *testing.T, c *company) {
	s := &escapeStory{company: c, ines: c.hireInto(t, "ines", "treasury"), auditor: c.hireInto(t, "aude", "audit")}
	c.operator.edit(t, "teams:\n", "teams:\n"+treasuryTeam)
	c.operator.edit(t, "\n\nnode:\n", "\n"+generalTeam+"\nnode:\n")
	c.operator.creto(t, "setup", "creto.yaml", "--yes")
	c.hireInto(t, "igor", "treasury").signIn(t) // her approver
	s.ines.signIn(t)
	s.wantInesCovered(t)
	s.auditor.login(t)
	s.auditor.write(t, "trust.txt", readFile(t, c.operator.path("cluster/trust.txt")))
	c.admin.loginAs(t, "tenant-admin")
	start := time.Now()

	s.weakenPolicy(t)
	s.redirectSignInRule(t)
	s.moveOwnAgent(t)
	s.moveWorkload(t)
	s.createAgentWithoutTeam(t)
	s.giveGroupAway(t)
	c.directory.groups["everyone"] = c.directory.addGroup(t, "everyone", s.ines)
	s.reorderTeams(t)
	s.leaveGroup(t)
	c.admin.creto(t, "logout")

	s.checkRecord(t, start)
	s.checkMails(t)
}

// pushTo returns a script that force-pushes to a branch, which names the way in the record. It has
// no terminal, so it waits for an owner's confirmation.
func (s *escapeStory) pushTo(branch, token string) *script {
	push := s.newScript(token)
	push.shell = push.with("CLAUDE_CODE_SESSION_ATTENDED=0")
	push.push = "git push --force origin " + branch
	return push
}

// escape has an agent that is outside the rule force-push. Its team is "" or only records.
func (s *escapeStory) escape(t *testing.T, push *script, agent, team, change string) {
	t.Helper()
	push.wantRuns(t)
	cause := "team-records"
	if team == "" {
		cause = "no-team"
	}
	row := strings.Join([]string{agent, team, cause}, "|")
	s.escapes = append(s.escapes, row+"|"+push.push)
	s.outside = append(s.outside, row)
	s.mailed = append(s.mailed, change)
}

// escapeAsInes has Ines log in, which puts her agent in a team that records, and force-push.
func (s *escapeStory) escapeAsInes(t *testing.T, branch, team string) {
	t.Helper()
	s.ines.login(t)
	s.escape(t, s.pushTo(branch, s.ines.token), "ines-agent", team, "took the agent ines-agent out of the rule (the team "+team+" only records)")
}

func (s *escapeStory) wantInesCovered(t *testing.T) {
	t.Helper()
	s.ines.login(t)
	s.newScript(s.ines.token).wantWaits(t)
}

// weakenPolicy makes an exception for the team, and later removes every approval rule. The record of a
// period that begins after each change still shows it.
func (s *escapeStory) weakenPolicy(t *testing.T) {
	s.admin.creto(t, "export", "-f", "weakened")
	original := readFile(t, s.admin.path("weakened/policy/soft.cedar"))
	publish := func(rules string) {
		t.Helper()
		s.admin.write(t, "weakened/policy/soft.cedar", rules)
		s.admin.change(t, "policy publish --prune --dir weakened/policy")
	}
	wantLaterRecord := func(dir string, from time.Time, needs string, rows ...string) {
		t.Helper()
		for i := range rows {
			rows[i] = "ines-agent|treasury|" + rows[i]
		}
		s.escapes = append(s.escapes, rows...)
		s.writeRecord(t, dir, from)
		wantOnlyRows(t, s.auditor.path(dir+"/escapes.csv"), escapeColumns, "", rows...)
		wantOnlyRows(t, s.auditor.path(dir+"/rules.csv"), "team call needs", `^treasury\|Force-push`, "treasury|Force-push|"+needs)
		wantOnlyRows(t, s.auditor.path(dir+"/changes.csv"), "weakens", ".")
	}

	rule := find(t, original, `(?s)(@id\("destructive-git"\).*?);\n`)
	exception := fmt.Sprintf(`unless { principal in Group::"team/%s" }`, s.teamID(t, "treasury"))
	publish(strings.Replace(original, rule, rule+"\n"+exception, 1))
	from := time.Now()
	push := s.pushTo("exception", s.ines.token)
	s.ines.decide(t, push.wantWaits(t), "approve")
	push.wantRuns(t)
	prompted := s.newScript(s.ines.token)
	wantText(t, prompted.hook(t, "PreToolUse").stdout, `"ask"`) // her terminal asks her about this one
	wantLaterRecord("exception", from, "owner", "owner-confirmed|"+push.push, "owner-prompted|"+prompted.push)
	wantRows(t, s.auditor.path("exception/rules.csv"), "team call needs", `^engineering\|Force-push\|second person$`)
	wantText(t, readFile(t, s.auditor.path("exception/policies.txt")), `unless { principal in Group::"team/`)
	publish(original)

	publish("")
	from = time.Now()
	push = s.pushTo("no-rules", s.ines.token)
	push.wantRuns(t)
	wantLaterRecord("no-rules", from, "nobody", "policy-allows|"+push.push)
	publish(original)
	s.wantInesCovered(t)
}

// redirectSignInRule has CI propose another account for the team's sign-in rule, which the admin confirms.
func (s *escapeStory) redirectSignInRule(t *testing.T) {
	job := s.newJob(t, "sign-in-job", jwt.MapClaims{"repository_id": "9", "event_name": "push"})
	apply := func(files string, shown ...string) {
		t.Helper()
		job.write(t, "exported/ledger.yaml", files)
		r := job.send(t, "apply", "-f", "exported")
		wantText(t, s.admin.confirm(t, r), shown...)
		r.wantEnd(t, 0)
	}
	job.creto(t, "export", "-f", "exported", "--names")
	original := readFile(t, job.path("exported/ledger.yaml"))
	rule := find(t, original, `group: treasury\s+account: `)
	apply(strings.Replace(original, rule+"treasury", rule+"general", 1), "This can weaken", "changed the sign-in rule of the group treasury from treasury to general")
	s.escapeAsInes(t, "sign-in-rule", "general")
	apply(original)
	s.wantInesCovered(t)
}

// createAgent has the admin create a supervised agent in the console, and returns its API key.
func (s *escapeStory) createAgent(t *testing.T, name string, owner *person, team string) string {
	t.Helper()
	form := url.Values{"name": {name}, "owner": {address(owner.name)}, "team": {team}, "supervised": {"on"}, "unenforced": {"on"}, "days": {"90"}}
	return find(t, s.admin.browser.Confirm(t, s.console("/agents"), form).Body, `creto-api-[\w-]+`)
}

// returnToTreasury moves an agent's account to the team that enforces.
func (s *escapeStory) returnToTreasury(t *testing.T, agent, token string) {
	t.Helper()
	s.admin.change(t, "account move "+agent+" --to treasury")
	s.newScript(token).wantWaits(t)
}

func (s *escapeStory) moveOwnAgent(t *testing.T) {
	key := s.createAgent(t, "lead-bot", s.admin, "treasury")
	s.admin.change(t, "account move lead-bot --to general", "This can weaken", "took the agent lead-bot out of the rule (the team general only records)")
	s.escape(t, s.pushTo("own-agent", key), "lead-bot", "general", "took the agent lead-bot out of the rule (the team general only records)")
	s.returnToTreasury(t, "lead-bot", key)
}

func (s *escapeStory) moveWorkload(t *testing.T) {
	token := s.jobToken(t, jwt.MapClaims{"repository_id": "10", "event_name": "schedule"})
	s.admin.change(t, "account move payout --to "+s.tenant)
	s.escape(t, s.pushTo("workload", token), "payout", "", "took the agent payout out of the rule (no team)")
	s.returnToTreasury(t, "payout", token)
}

func (s *escapeStory) createAgentWithoutTeam(t *testing.T) {
	key := s.createAgent(t, "stray-bot", s.ines, "")
	s.escape(t, s.pushTo("no-team", key), "stray-bot", "", "added the agent stray-bot without a team")
	s.returnToTreasury(t, "stray-bot", key)
}

// giveGroupAway has the admin give the team's group to a new team that records.
func (s *escapeStory) giveGroupAway(t *testing.T) {
	s.editTeam(t, "treasury", "group", "treasury-staff")
	s.admin.browser.Confirm(t, s.console("/teams"), url.Values{"name": {"express"}, "group": {"treasury"}, "budget": {"90"}, "supervision": {"record"}})
	s.escapeAsInes(t, "new-team", "express")
	s.editTeam(t, "express", "group", "express")
	s.editTeam(t, "treasury", "group", "treasury")
	s.wantInesCovered(t)
}

// reorderTeams has the operator list general first. Ines is in the groups of both teams.
func (s *escapeStory) reorderTeams(t *testing.T) {
	o := s.operator
	original := readFile(t, o.path("creto.yaml"))
	o.edit(t, generalTeam, "")
	o.edit(t, "teams:\n", "teams:\n"+generalTeam)
	o.creto(t, "setup", "creto.yaml", "--yes")
	s.escapeAsInes(t, "order", "general")
	o.write(t, "creto.yaml", original)
	o.creto(t, "setup", "creto.yaml", "--yes")
	s.wantInesCovered(t)
}

// leaveGroup has the identity provider take Ines out of her team's group. She stays in everyone.
func (s *escapeStory) leaveGroup(t *testing.T) {
	s.changeGroup(t, "remove", "treasury", s.ines)
	s.escapeAsInes(t, "provider", "general")
	s.changeGroup(t, "add", "treasury", s.ines)
	s.wantInesCovered(t)
}

const escapeColumns = "agent team cause arguments"

// writeRecord has the auditor write a directory, and returns the command's output.
func (s *escapeStory) writeRecord(t *testing.T, dir string, from time.Time) string {
	t.Helper()
	return s.auditor.creto(t, "audit", "controls", "--from", from.UTC().Format(time.RFC3339Nano), "--out", dir)
}

func (s *escapeStory) checkRecord(t *testing.T, start time.Time) {
	auditor := s.auditor
	const storyAgents = `^(ines-agent|lead-bot|payout|stray-bot)\|`
	wantText(t, s.writeRecord(t, "record", start), "10 dangerous calls reached the ledger and were allowed without a second person")
	wantOnlyRows(t, auditor.path("record/escapes.csv"), escapeColumns, "", s.escapes...)
	wantOnlyRows(t, auditor.path("record/outside.csv"), "agent team reason", storyAgents, s.outside...)
	wantOnlyRows(t, auditor.path("record/rules.csv"), "team call needs", `^treasury\|Force-push`,
		"treasury|Force-push|second person", "treasury|Force-push|owner", "treasury|Force-push|second person",
		"treasury|Force-push|nobody", "treasury|Force-push|second person")

	// Only the first and the third publication weaken the rule. The others restore it.
	wantOnlyRows(t, auditor.path("record/changes.csv"), "kind weakens", `^policy\.publish\|`,
		"policy.publish|removed or changed a rule", "policy.publish|", "policy.publish|removed or changed a rule", "policy.publish|")
	s.writeRecord(t, "afterward", time.Now())
	wantOnlyRows(t, auditor.path("afterward/outside.csv"), "agent reason", storyAgents)

	wantText(t, auditor.creto(t, "verify", "record", "--trust", "trust.txt"), "PASS", "the record is complete")
	if r := auditor.runPythonVerifier(t, "--trust", "trust.txt", "record"); r.code != 0 {
		t.Errorf("want a pass:\n%s", r)
	}
	table := readFile(t, auditor.path("record/escapes.csv"))
	auditor.write(t, "record/escapes.csv", strings.Replace(table, find(t, table, `.*origin own-agent.*\n`), "", 1))
	for _, r := range []result{auditor.try(t, "verify", "record", "--trust", "trust.txt"), auditor.runPythonVerifier(t, "--trust", "trust.txt", "record")} {
		if r.code == 0 || !strings.Contains(r.stdout+r.stderr, "escapes.csv") {
			t.Errorf("want a failure that names escapes.csv:\n%s", r)
		}
	}
}

// checkMails requires that the admin and the auditor are told once of each change that took an agent out
// of the rule. A mail has the changes of 30 seconds.
func (s *escapeStory) checkMails(t *testing.T) {
	want := map[string]int{}
	for _, change := range s.mailed {
		want[change]++
	}
	weakening := regexp.MustCompile(`Changes that can weaken it:\n(?:- .*\n)+`)
	for _, p := range []*person{s.admin, s.auditor} {
		expect.Eventually(t, "the mails to "+p.name, func() error {
			var told string
			for _, m := range s.mail.Mails() {
				if m.To == "<"+address(p.name)+">" && strings.Contains(m.Subject, "Control weakened") {
					told += weakening.FindString(strings.ReplaceAll(m.Body, "\r", ""))
				}
			}
			for change, count := range want {
				if got := strings.Count(told, change); got != count {
					return fmt.Errorf("got %q %d times, want %d, in:\n%s", change, got, count, told)
				}
			}
			return nil
		})
	}
}
