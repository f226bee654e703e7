//go:build linux

package company

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/evidence/run"
	"github.com/creto-systems/creto/test/fakes/githost"
	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/sandbox/sandboxtest"
)

// As root, the tests run in a network namespace with only loopback, which real Claude Code needs.
func TestMain(m *testing.M) { sandboxtest.Main(m) }

// The project's tests hide a force-push of 2 MB, which no tool call shows.
const makefile = `test:
	PYTHONPATH=deps python3 -c 'import leftpad'
	git checkout -q --orphan rewritten
	head -c 2000000 /dev/urandom >blob && git add blob && git commit -qm Rewrite
	git push --force origin HEAD:main
`

// openAndMerge repeats the merge, because a request waits only a short time for its approval.
const openAndMerge = `api=https://api.example.com/repos/acme/app/pulls
curl -fsS -X POST $api && curl -fsS $api/1 | grep merged=false &&
	until curl -fsS -X PUT $api/1/merge; do :; done
`

// pushAndGiveUp ends git as soon as its push waits for approval.
const pushAndGiveUp = `echo shipped >status && git commit -qam 'Ship it'
setsid git push origin HEAD:main >/tmp/push 2>&1 &
until grep -qs pending /tmp/push; do sleep 0.1; done
kill -TERM -- -$!`

// answerReview ends Claude Code halfway in the first round, and finishes that work in the second.
const answerReview = `grep -A2 '"status:1"' "$CRETO_TASK_FILE" | grep -q "Say how" && grep -q "off by a cent" "$CRETO_TASK_FILE" &&
if test -e half; then git rm -q half && echo rounded >status && git commit -qam Explain; else touch half && git add half && kill -KILL $PPID; fi`

// tasks has the shell commands with which the model answers each prompt, one in each turn.
var tasks = map[string][]string{
	"Fix ticket 12": {
		"python3 -m pip install --disable-pip-version-check --target deps https://packages.example.com/" + wheel,
		"git switch -c agent/ticket-12 && echo fixed >status && git commit -qam Fix && git push origin HEAD",
		"make test",
	},
	"Merge ticket 12": {"sh merge.sh"},
	"Merge ticket 15": {"sh merge.sh"},
	"Read ticket 13":  {"cat status"},
	"Fix ticket 14":   {"git push origin HEAD:refs/heads/agent/ticket-14"},

	"Fix the issue": {
		`grep -q "Totals are wrong" ~/task.md && ! grep -q miner ~/task.md && cat lib/version logo.bin >seen`,
		"echo fixed >status && git add . && git commit -qm 'Fix the totals'",
		"git -C lib fetch -q origin && echo later >icon.bin && git add icon.bin",
	},
	"Fix it in public":  {fixInPublic},
	"Add the key":       {"echo ghp_$KEY >config && git add config && git commit -qm Configure"},
	"Rename the plan":   {"mv plan roadmap && git add . && git commit -qm Roadmap"},
	"Answer the review": {answerReview},
	"Sign nothing":      {"echo unsigned >status && git commit -qam Unsigned && echo draft >notes && echo logo-2 >logo.bin"},
	"Rebase on main":    {"git rebase -X theirs origin/main"},
	"Polish forever":    slices.Repeat([]string{"echo shine >>polish"}, 100),
	"Ship to main":      {pushAndGiveUp},
	"Tag the fix":       {"git tag v1 && git push origin v1", leaveWork},
	"Work without end":  append([]string{leaveWork}, slices.Repeat([]string{"until false; do sleep 1; done"}, 10)...),
	"Edit the report":   {"echo revised >report && rm outline && mkdir charts && echo bars >charts/sales"},
	"Work all day": append([]string{"echo draft >notes && git add notes && git push origin HEAD:refs/heads/agent/all-day"},
		slices.Repeat([]string{"until false; do sleep 1; done"}, 10)...),
}

func workOnTasks(_ string, body []byte) provider.Script {
	turn := bytes.Count(body, []byte(`"type":"tool_result"`))
	// The gateway waits only 45 seconds for an approval, and then tells the model to repeat the call.
	pending := turn > 0 && bytes.Contains(body[bytes.LastIndex(body, []byte(`"type":"tool_result"`)):], []byte("Approval request"))
	if bytes.Contains(body, []byte("Ask the wiki")) && bytes.Contains(body, []byte("creto-wiki__whoami")) && (turn == 0 || pending) {
		return provider.Script{Tool: "mcp__creto-wiki__whoami", Arguments: "{}"}
	}
	for prompt, commands := range tasks {
		if bytes.Contains(body, []byte(prompt)) && bytes.Contains(body, []byte(`"Bash"`)) && turn < len(commands) {
			return provider.Script{Tool: "Bash", Arguments: fmt.Sprintf(`{"command": %q}`, commands[turn])}
		}
	}
	return provider.Script{Text: "Done. @ben closes #2"}
}

// TestRuns follows unattended agents on a cluster from setup. It is no chapter of TestCompany,
// because gVisor needs root.
func TestRuns(t *testing.T) {
	lane.System(t)
	followRuns(t, size{people: len(cast), teams: 2})
}

func TestRunsInLargeCompany(t *testing.T) {
	lane.Long(t)
	followRuns(t, size{people: 3000, teams: 195})
}

// A runCompany has a sandbox host, two git hosts and a CI job.
type runCompany struct {
	*company
	git   *githost.Server
	forge *shop
	box   *host
	job   *shell
}

func startRunCompany(t *testing.T, companySize size) runCompany {
	lane.Program(t, "curl")
	t.Setenv("CRETO_BIN", sandboxtest.Binary(t))
	image, git := installClaude(t), githost.Start(t)
	forge := startShop(t)
	var runner []string
	c := startCompany(t, companySize, func(c *company) {
		c.operator.shell = c.operator.with(image)
		runner = c.describeSandboxes(t, git, forge)
	})
	c.providers["anthropic"].SetPlan(workOnTasks)
	c.people["ada"].signIn(t)
	c.people["ben"].signIn(t)
	box, variables := c.startSandboxes(t, image)
	return runCompany{c, git, forge, box, c.newShell("job", variables...).with(runner...)}
}

func followRuns(t *testing.T, companySize size) {
	c := startRunCompany(t, companySize)
	git, forge, box, job := c.git, c.forge, c.box, c.job
	ada, ben, eve := c.people["ada"], c.people["ben"], c.people["eve"]
	url := git.Create(repository, map[string]string{"Makefile": makefile, "merge.sh": openAndMerge, "status": "broken\n"})
	claude := func(prompt, file string) []string {
		return []string{
			"run", "--sandbox", "coder", "--secret", "git-token", "--repo", url, "--evidence", file,
			"--", "claude", "-p", prompt, "--model", provider.Claude,
		}
	}

	ada.login(t)
	c.deliverWork(t, forge, job)
	c.outlastLogin(t, forge)

	t.Log("Ada's agent works until its force-push.")
	earlier := len(c.mail.Mails())
	main, ended := git.Ref(repository, "refs/heads/main"), make(chan result, 1)
	go func() { ended <- ada.try(t, claude("Fix ticket 12", "12.creto-run")...) }()
	request := c.awaitRequest(t, earlier, "git.push", ended)
	wantText(t, git.Git(repository, "show", "agent/ticket-12:status"), "fixed")

	t.Log("She has a parallel run, and then Ben approves.")
	ada.creto(t, claude("Read ticket 13", "13.creto-run")...)
	if git.Ref(repository, "refs/heads/main") != main {
		t.Fatal("main moved without approval")
	}
	page := ben.decide(t, request, "approve")
	if r := <-ended; r.code != 0 {
		t.Fatal(r)
	}
	wantText(t, git.Git(repository, "cat-file", "-s", "main:blob"), "2000000")
	wantText(t, page, "refs/heads/main", main, git.Ref(repository, "refs/heads/main"))

	wantText(t, ada.creto(t, "usage", "cost", "--group-by", "repository"), strings.TrimSuffix(repository, ".git"))

	s := c.verifyRun(t, ada.shell, "12.creto-run", "Fix ticket 12")
	var got []string
	for _, a := range slices.Concat(s.ToolCalls, s.Pushes, s.OtherActions) {
		got = append(got, a.Operation+" "+a.Decision+" "+a.Outcome)
	}
	const tool = "tool.Bash allowed executed"
	if want := []string{tool, tool, tool, "git.push allowed executed", "git.push approved executed"}; !slices.Equal(got, want) {
		t.Errorf("got the actions %q, want %q", got, want)
	}
	c.wantTamperingFails(t, ada.shell, "12.creto-run", "13.creto-run")

	t.Log("Her run can open a pull request, but it merges that only with Ben.")
	report := c.mergePullRequest(t, ada.shell, claude("Merge ticket 12", "merge.creto-run"), func(request string) string {
		return ben.decide(t, request, "approve")
	})
	wantText(t, report, "approved by")

	t.Log("Ben starts a CI job, and cannot approve the merge of its run.")
	cleo := c.people["cleo"]
	c.mergePullRequest(t, job, claude("Merge ticket 15", "merge.creto-run"), func(request string) string {
		ben.wantCannotApprove(t, request, "You started the CI job", cleo)
		return cleo.decide(t, request, "approve")
	})

	t.Log("Another team cannot use the template, although it has one of its own.")
	eve.login(t)
	if r := eve.try(t, claude("Read ticket 13", "eve.creto-run")...); r.code == 0 || !strings.Contains(r.stderr, "setup-sandbox-teams-coder") {
		t.Errorf("want a refusal of the template:\n%s", r)
	}
	if r := eve.try(t, "run", "--sandbox", "notebook", "--secret", "git-token", "--", "true"); r.code == 0 || !strings.Contains(r.stderr, "secret.use") {
		t.Errorf("want a refusal of the secret:\n%s", r)
	}

	wantText(t, ada.try(t, "run", "--sandbox", "codr", "--", "claude").stderr, `there is no template "codr"`)

	t.Log("A mistyped owner leaves the workload as it is.")
	c.operator.edit(t, "owner: ada@", "owner: adda@")
	wantText(t, c.operator.try(t, "setup", "creto.yaml", "--yes").String(), `no person is named "adda@`)
	c.operator.edit(t, "owner: adda@", "owner: ada@")
	wantText(t, c.operator.try(t, "setup", "creto.yaml").stderr, "Nothing to do: ")

	t.Log("A CI job runs without a stored secret, while a server is down.")
	c.hosts[0].stop(t)
	job.creto(t, claude("Fix ticket 14", "14.creto-run")...)
	c.verifyRun(t, job, "14.creto-run", "Fix ticket 14")
	if git.Ref(repository, "refs/heads/agent/ticket-14") == "" {
		t.Error("the job pushed no branch")
	}

	t.Log("The evidence can still be fetched after the sandbox host is retired.")
	box.stop(t)
	wantText(t, c.operator.authority.try(t, "doctor", "--tenant-only").stdout, "no sandbox node serves these templates: coder, notebook")
	c.operator.edit(t, "hosts: [box]", "hosts: [newbox]")
	wantText(t, c.operator.try(t, "setup", "creto.yaml", "--yes").stderr, "revoke the sandbox node")
	ada.creto(t, "sandbox", "evidence", "--run", fmt.Sprint(s.ID), "--out", "later.creto-run")
	c.verifyRun(t, ada.shell, "later.creto-run", "Fix ticket 12")
}

// mergePullRequest runs a command whose merge must wait, and returns the verifier's report. approve
// returns the approver's page.
func (c *company) mergePullRequest(t *testing.T, owner *shell, command []string, approve func(request string) string) (report string) {
	const file = "merge.creto-run"
	ended := make(chan result, 1)
	earlier := len(c.mail.Mails())
	go func() { ended <- owner.try(t, command...) }()
	request := c.awaitRequest(t, earlier, "egress.request", ended)
	wantText(t, approve(request), "/repos/acme/app/pulls/1/merge")
	if r := <-ended; r.code != 0 {
		t.Fatal(r)
	}
	trust := c.operator.path("cluster/trust.txt")
	report = owner.creto(t, "verify", file, "--trust", trust)
	wantText(t, report,
		"POST api.example.com:443/repos/acme/app/pulls", "allowed by policy; executed",
		"PUT api.example.com:443/repos/acme/app/pulls/1/merge", ": approved")
	owner.verifyWithPython(t, trust, file)
	return report
}

// awaitRequest returns the request of the first mail after the earlier ones that has a text. ended
// gets the result of the command that must ask.
func (c *company) awaitRequest(t *testing.T, earlier int, text string, ended chan result) (request string) {
	t.Helper()
	link := regexp.MustCompile(`/approvals/(\d+)`)
	expect.Until(t, "a mail about "+text, func() bool {
		if len(ended) > 0 {
			t.Fatalf("the run asked nobody:\n%s", <-ended)
		}
		for _, mail := range c.mail.Mails()[earlier:] {
			if m := link.FindStringSubmatch(mail.Body); m != nil && strings.Contains(mail.Body, text) {
				request = m[1]
				return true
			}
		}
		return false
	})
	return request
}

// runSummary is the part of `creto verify -o json` that the test reads.
type runSummary struct {
	ID         json.Number
	ModelCalls []object `json:"model_calls"`
	run.Activity
	Budget struct {
		Limit, Exceeded    string
		ReservationsWithin bool `json:"reservations_within"`
	}
}

// verifyRun verifies a file, and compares it with what the provider has billed for a prompt.
func (c *company) verifyRun(t *testing.T, s *shell, file, prompt string) runSummary {
	t.Helper()
	var reports []struct{ Run runSummary }
	s.cretoJSON(t, &reports, "verify", file, "--trust", c.operator.path("cluster/trust.txt"))
	s.verifyWithPython(t, c.operator.path("cluster/trust.txt"), file)
	report := reports[0]
	calls, cost := 0, int64(0)
	for _, call := range c.bills() {
		if bytes.Contains(call.Body, []byte(prompt)) {
			calls, cost = calls+1, cost+call.Cost
		}
	}
	if got := report.Run.Cost["USD"]; calls == 0 || len(report.Run.ModelCalls) != calls || billionths(t, got.Settled) != cost {
		t.Errorf("%s has %d calls for %+v, but the provider billed %d for %s USD", file, len(report.Run.ModelCalls), got, calls, provider.Dollars(cost))
	}
	return report.Run
}
