//go:build linux

package company

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

// adminPair is a company whose two admins have turned the rule on. Nobody exports a key.
type adminPair struct {
	*company
	deputy, auditor *person
	reasons         []string // of the changes that both have confirmed
}

// TestTwoAdmins has one admin try each way around the second person, alone and then with the other.
func TestTwoAdmins(t *testing.T) {
	lane.E2E(t)
	c := startCompany(t, size{people: len(cast), teams: 2}, trustJobs(t), func(c *company) { c.withoutKeys = true })
	s := &adminPair{company: c, deputy: c.newPerson("deputy", ""), auditor: c.hireInto(t, "aude", "audit")}
	c.operator.edit(t, "admins: [", "admins: [deputy@example.com, ")
	c.operator.edit(t, "teams:\n", "teams:\n"+strings.Replace(treasuryTeam, "ines@", "ada@", 1))
	c.operator.edit(t, "\n\nnode:\n", "\n"+generalTeam+"\nnode:\n")
	s.deputy.acceptInvitation(t, c.operator.creto(t, "setup", "creto.yaml", "--yes"))
	c.admin.loginAs(t, "tenant-admin")
	c.people["ben"].signIn(t)
	c.people["ada"].login(t)
	s.auditor.login(t)
	start := time.Now()

	done := steps{}
	const on = "two admins turn the rule on"
	done.run(t, on, s.turnOn)
	done.run(t, "one admin stops things and sets limits", s.aloneIsEnough, on)
	done.run(t, "commands", s.commands, on)
	done.run(t, "forms", s.forms, on)
	done.run(t, "CI", s.proposal, on)
	done.run(t, "setup", s.setupWaits, on)
	done.run(t, "an invitation", s.invitation, on)
	done.run(t, "a second account", s.secondAccount, on)
	done.run(t, "a leaver is erased", s.eraseLeaver, on)
	done.run(t, "the recovery file is the way out", s.emergency, on)
	done.run(t, "the record", func(t *testing.T) { s.checkRecord(t, start) }, on)
}

// setup runs with the admin's login.
func (s *adminPair) setup() *shell { return s.operator.with("HOME=" + s.admin.home) }

// confirmFirst has the admin confirm a request, and shows that they cannot also be its second admin.
func (s *adminPair) confirmFirst(t *testing.T, page, code string) (reason string) {
	t.Helper()
	reason = fmt.Sprint("ticket ", len(s.reasons)+1, " <b>=1+1</b>")
	wantText(t, s.admin.read(t, page), "This change needs two admins")
	s.admin.wantRefused(t, page+"/confirm", url.Values{"passkey": {"prepare"}, "code": {code}}, "give a reason")
	s.admin.browser.Confirm(t, page+"/confirm", url.Values{"code": {code}, "reason": {reason}})
	s.admin.wantRefused(t, page+"/confirm", prepare, "another admin must confirm it too")
	return reason
}

// confirmSecond has the deputy follow the mail about a request, and waits until all its steps are made.
func (s *adminPair) confirmSecond(t *testing.T, page, reason string, shown ...string) {
	t.Helper()
	_, id, _ := strings.Cut(page, "/requests/")
	s.deputy.awaitMail(t, `(?s)needs a second admin.*/requests/`+id+`\b`)
	s.deputy.wantText(t, "/overview", "Review change request "+id+" from", "has confirmed it, and it needs a second admin")
	wantText(t, s.deputy.read(t, page), append(shown, address(s.admin.name), reason)...)
	s.deputy.browser.Confirm(t, page+"/confirm", url.Values{})
	expect.Eventually(t, "all steps of "+page, func() error {
		if text := s.deputy.read(t, page); !strings.Contains(text, "steps were made") {
			return fmt.Errorf("got %s", text)
		}
		return nil
	})
	s.reasons = append(s.reasons, reason)
}

// together confirms a request twice. unchanged runs while only the first admin has confirmed it.
func (s *adminPair) together(t *testing.T, page, code string, unchanged func(), shown ...string) {
	t.Helper()
	reason := s.confirmFirst(t, page, code)
	unchanged()
	s.confirmSecond(t, page, reason, shown...)
}

// command is together for a command of the admin.
func (s *adminPair) command(t *testing.T, command string, unchanged func(), shown ...string) {
	t.Helper()
	r := s.admin.send(t, strings.Fields(command)...)
	s.together(t, r.page, r.code, unchanged, shown...)
	r.wantEnd(t, 0, "Confirmed by "+address(s.admin.name)+" and "+address("deputy"))
}

// submit posts a form that must become a request, and returns that request's page and its text.
func (s *adminPair) submit(t *testing.T, path string, form url.Values) (page, body string) {
	t.Helper()
	form.Set("passkey", "prepare")
	sent := s.admin.browser.Post(t, s.console(path), form)
	find(t, sent.URL, `/requests/\d+$`)
	return sent.URL, sent.Body
}

func nothing() {}

func (s *adminPair) adaWaits(t *testing.T) func() {
	return func() {
		t.Helper()
		s.people["ada"].login(t)
		s.newScript(s.people["ada"].token).wantWaits(t)
	}
}

func (s *adminPair) adaRuns(t *testing.T) {
	t.Helper()
	s.people["ada"].login(t)
	s.newScript(s.people["ada"].token).wantRuns(t)
}

// withoutRule is the line of the set-up file that lets one admin live through most stories.
const withoutRule = "two_admins: false\n"

// startRule needs two admins with passkeys.
func (c *company) startRule(t *testing.T) {
	t.Helper()
	c.operator.edit(t, withoutRule, "")
	printed := c.operator.with("HOME="+c.admin.home).creto(t, "setup", "creto.yaml", "--yes")
	wantText(t, printed, "start the rule of two admins", "The rule of two admins is on.")
}

func (s *adminPair) turnOn(t *testing.T) { s.startRule(t) }

func (s *adminPair) createAgent(name, team string) url.Values {
	return url.Values{"name": {name}, "owner": {address("ada")}, "team": {team}, "supervised": {"on"}, "unenforced": {"on"}, "days": {"90"}}
}

func (s *adminPair) aloneIsEnough(t *testing.T) {
	admin := s.admin
	admin.change(t, "quota set research calls 1")
	admin.change(t, "kill-switch set --all")
	admin.change(t, "kill-switch clear --all")
	key := find(t, admin.browser.Confirm(t, s.console("/agents"), s.createAgent("helper", "engineering")).Body, `creto-api-[\w-]+`)
	admin.wantText(t, "/approvals/"+s.newScript(key).wantWaits(t), "You created the agent")
}

func (p *person) wantText(t *testing.T, path string, parts ...string) {
	t.Helper()
	wantText(t, p.read(t, p.company.console(path)), parts...)
}

func (s *adminPair) commands(t *testing.T) {
	s.admin.change(t, "identity suspend "+address("ivy"))
	s.command(t, "identity resume "+address("ivy"), nothing, "Resume the identity")

	s.command(t, "account move ada-agent --to general", s.adaWaits(t), "took the agent ada-agent out of the rule")
	s.newScript(s.people["ada"].token).wantRuns(t)
	s.command(t, "account move ada-agent --to engineering", nothing)

	job := s.jobToken(t, jwt.MapClaims{"repository_id": "10", "event_name": "schedule"})
	r := s.admin.send(t, "account", "move", "payout", "--to", s.tenant)
	s.confirmFirst(t, r.page, r.code)
	s.deputy.browser.Post(t, r.page+"/reject", nil)
	r.wantEnd(t, 2, "deputy@example.com rejected")
	find(t, s.admin.creto(t, "account", "list", "-o", "json"), `"name": "payout",\s+"parent": "`+s.teamID(t, "treasury"))
	if r := s.newScript(job).hook(t, "PreToolUse"); r.code == 0 {
		t.Errorf("the workload's force-push ran:\n%s", r)
	}

	s.admin.creto(t, "export", "-f", "weakened")
	original := readFile(t, s.admin.path("weakened/policy/soft.cedar"))
	s.admin.write(t, "weakened/policy/soft.cedar", "")
	s.command(t, "policy publish --prune --dir weakened/policy", s.adaWaits(t), "left no rule that asks for approval")
	s.adaRuns(t)
	s.admin.write(t, "weakened/policy/soft.cedar", original)
	s.command(t, "policy publish --prune --dir weakened/policy", nothing)

	s.command(t, "approver away "+address("mia")+" --substitute "+address("eve")+" --until 1h", nothing, "with the substitute")
}

// teamForm returns the address and the form of a team, with one field changed.
func (s *adminPair) teamForm(t *testing.T, name, field, value string) (string, url.Values) {
	path := "/teams/" + s.teamID(t, name)
	return path, s.formOfTeam(t, s.console(path), field, value)
}

func (s *adminPair) forms(t *testing.T) {
	path, form := s.teamForm(t, "engineering", "supervision", "record")
	page, _ := s.submit(t, path, form)
	s.together(t, page, "", s.adaWaits(t), "lowered the supervision of engineering")
	s.adaRuns(t)
	s.editTeam(t, "engineering", "supervision", "enforce") // which needs nobody else
	s.adaWaits(t)()

	page, body := s.submit(t, "/agents", s.createAgent("stray-bot", ""))
	key := find(t, body, `creto-api-[\w-]+`)
	s.together(t, page, "", func() {
		if r := s.newScript(key).hook(t, "PreToolUse"); r.code == 0 {
			t.Errorf("the key works before the second admin has confirmed it:\n%s", r)
		}
		if strings.Contains(s.deputy.browser.Get(t, page).Body, "creto-api-") {
			t.Error("the second admin sees the key")
		}
	}, "added the agent stray-bot without a team")
	s.newScript(key).wantRuns(t)

	s.deputy.browser.Post(t, s.console("/controls/kill-switch"), url.Values{"agent": {"stray-bot"}})
	page, _ = s.submit(t, "/controls/kill-switch", url.Values{"agent": {"stray-bot"}, "clear": {""}})
	s.together(t, page, "", func() { wantText(t, s.newScript(key).hook(t, "PreToolUse").String(), "kill switch") }, "Clear the kill switch")
	s.newScript(key).wantRuns(t)
}

func (s *adminPair) proposal(t *testing.T) {
	job := s.newJob(t, "sign-in-job", jwt.MapClaims{"repository_id": "9", "event_name": "push"})
	s.operator.edit(t, "{name: research,", "{name: research, workloads: [{name: config, owner: ada@example.com, claims: {repository_id: 9, event_name: push}}],")
	s.operator.edit(t, "admins: [", "proposers: [config]\nadmins: [")
	s.applyFile(t)
	job.creto(t, "export", "-f", "exported", "--names")
	original := readFile(t, job.path("exported/ledger.yaml"))
	apply := func(files string, unchanged func()) {
		t.Helper()
		job.write(t, "exported/ledger.yaml", files)
		r := job.send(t, "apply", "-f", "exported")
		s.together(t, r.page, "", unchanged, "changed the sign-in rule of the group engineering")
		r.wantEnd(t, 0)
	}
	rule := find(t, original, `group: engineering\s+account: `)
	apply(strings.Replace(original, rule+"engineering", rule+"general", 1), s.adaWaits(t))
	s.adaRuns(t)
	apply(original, nothing)
}

// applyFile runs setup, and has both admins confirm its requests.
func (s *adminPair) applyFile(t *testing.T, shown ...string) {
	t.Helper()
	for {
		r := s.setup().start(t, "setup", "creto.yaml", "--yes")
		if !r.next() {
			r.wantEnd(t, 0)
			return
		}
		reason := s.confirmFirst(t, r.page, r.code)
		r.end(t)
		s.confirmSecond(t, r.page, reason, shown...)
	}
}

func (s *adminPair) setupWaits(t *testing.T) {
	o := s.operator
	o.edit(t, generalTeam, "")
	o.edit(t, "teams:\n", "teams:\n"+generalTeam)
	wantText(t, o.try(t, "setup", "creto.yaml", "--yes").String(), "--role tenant-admin")
	s.applyFile(t, "put the group everyone before")
}

// invitation: the admin invites Ben again, to redeem the link and approve in his name.
func (s *adminPair) invitation(t *testing.T) {
	ben := s.people["ben"]
	page, body := s.submit(t, s.pageOf(t, ben)+"/invite", url.Values{})
	if strings.Contains(body, "/console/invitation#") {
		t.Fatal("the admin sees the link")
	}
	s.together(t, page, "", nothing, address("ben"))
	ben.acceptInvitation(t, ben.awaitMail(t, "/console/invitation#").Body)

	form := s.createAgent("lead-bot", "engineering")
	form.Set("owner", address(s.admin.name))
	push := s.newScript(find(t, s.admin.browser.Confirm(t, s.console("/agents"), form).Body, `creto-api-[\w-]+`))
	s.people["dan"].signIn(t)
	s.people["dan"].decide(t, push.wantWaits(t), "approve")
	push.wantRuns(t)
}

// secondAccount: Ada has another account at the provider, with the same address and in her team.
func (s *adminPair) secondAccount(t *testing.T) {
	other := s.newPerson("ada"+secondAccount, "")
	s.directory.claimGroups(other, "engineering")
	refused := other.tryLogin(t)
	join := find(t, refused.String(), `creto (identity join \w+ \w+)`)
	s.command(t, join, func() { wantText(t, other.tryLogin(t).String(), "is held") }, "one person")
	other.signIn(t)
	s.people["ada"].login(t)
	push := s.newScript(s.people["ada"].token)
	page := s.console("/approvals/" + push.wantWaits(t))
	ballot := s.people["ben"].browser.Get(t, page).Field(t, "ballot")
	other.wantRefused(t, page+"/decide", url.Values{"choice": {"approve"}, "ballot": {ballot}}, "")
	push.wantWaits(t)
}

func (s *adminPair) pageOf(t *testing.T, p *person) string {
	t.Helper()
	return find(t, s.admin.browser.Get(t, s.console("/people?q="+url.QueryEscape(address(p.name)))).Body, `/people/\w{26}`)
}

func (s *adminPair) eraseLeaver(t *testing.T) {
	leo := s.people["leo"]
	leo.login(t)
	path := s.pageOf(t, leo)
	s.directory.deactivate(t, leo)
	hasName := func() bool { return strings.Contains(s.admin.browser.Get(t, s.console(path)).Body, address("leo")) }

	s.admin.change(t, "retention hold --reason case-17", "Place the legal hold")
	s.admin.wantText(t, path, "legal hold")
	hold := find(t, s.admin.creto(t, "retention", "show"), `(\w{26}).*case-17`)
	s.command(t, "retention release "+hold, nothing, "Lift the legal hold", "case-17")
	s.command(t, "retention set usage=400", nothing, "usage for 400 days")

	page, _ := s.submit(t, path+"/erase", url.Values{})
	s.together(t, page, "", func() {
		if !hasName() {
			t.Error("one admin has erased the name")
		}
	}, "Erase the personal data of", address("leo"))
	expect.Until(t, "the end of the erasure", func() bool { return !hasName() })
}

// emergency: the deputy has lost their passkey.
func (s *adminPair) emergency(t *testing.T) {
	printed := s.operator.creto(t, "setup", "creto.yaml", "--yes", "--invite", address("deputy"), "--emergency", "lost passkey")
	s.deputy.acceptInvitation(t, printed)
	s.auditor.awaitMail(t, "the authority's key invited deputy.*lost passkey")
	s.command(t, "account move ada-agent --to research", nothing)

	// One admin can lock out another, whose passkey may be stolen.
	s.admin.change(t, "role set "+address("deputy")+" --none --leave-one-admin")
	s.admin.change(t, "identity suspend "+address("deputy"))
}

func (s *adminPair) checkRecord(t *testing.T, start time.Time) {
	auditor := s.auditor
	printed := auditor.creto(t, "audit", "controls", "--from", start.UTC().Format(time.RFC3339Nano), "--out", "record")
	wantText(t, printed, "otherwise a protected change needed two admins")
	wantOnlyRows(t, auditor.path("record/two-admins.csv"), "two_admins", "", "off", "on")
	wantOnlyRows(t, auditor.path("record/exceptions.csv"), "type reason", "", "key|lost passkey")
	changes := readRows(t, auditor.path("record/changes.csv"), "author second_admin reason")
	for _, reason := range s.reasons {
		if want := address(s.admin.name) + "|" + address("deputy") + "|" + reason; !slices.Contains(changes, want) {
			t.Errorf("no change has %q:\n%s", want, strings.Join(changes, "\n"))
		}
	}
	auditor.write(t, "trust.txt", readFile(t, s.operator.path("cluster/trust.txt")))
	wantText(t, auditor.creto(t, "verify", "record", "--trust", "trust.txt"), "PASS")
}
