package egress

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/runspec"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/fakes/githost"
	"github.com/creto-systems/creto/test/lane"
	"github.com/creto-systems/creto/test/sandbox/sandboxtest"
)

const workDir = "/home/sandbox/work"

// leaveGit starts a push to main, and exits as soon as that waits. pushAndLeave also ends git.
const (
	leaveGit = `echo new >status; git commit -qam New
setsid git push origin HEAD:main >/dev/null 2>/tmp/push &
until grep -qs pending /tmp/push; do sleep 0.1; done
`
	pushAndLeave = leaveGit + "kill -TERM -$!"
)

// A deliveryTest has a repository of its own on a host without an API.
type deliveryTest struct {
	*testing.T
	cluster   *sandboxtest.Cluster
	host      *githost.Server
	agent     *sandboxtest.Agent
	name, url string
}

// A runResult is what `creto run -o json` has printed.
type runResult struct {
	Branch    string
	WorkSaved bool `json:"work_saved"`
	stderr    string
	code      int
}

// start runs a script with --wait.
func (d *deliveryTest) start(script string, flags ...string) <-chan runResult {
	args := []string{"run", "--agent", d.agent.Name, "--sandbox", sandboxtest.Template, "--secret", "git-token", "--repo", d.url, "--wait", "-o", "json"}
	cmd := d.cluster.Command(d.Context(), slices.Concat(args, flags, []string{"--", "sh", "-ec", script})...)
	ended := make(chan runResult, 1)
	go func() {
		var stderr strings.Builder
		var r runResult
		cmd.Stderr = &stderr
		out, _ := cmd.Output()
		_ = json.Unmarshal(out, &r) // a run that was stopped prints nothing
		r.stderr, r.code = stderr.String(), cmd.ProcessState.ExitCode()
		ended <- r
	}()
	return ended
}

func (d *deliveryTest) want(r runResult, code int, texts ...string) runResult {
	d.Helper()
	if r.code != code || slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(r.stderr, text) }) {
		d.Fatalf("got the exit code %d, want %d and %q:\n%s", r.code, code, texts, r.stderr)
	}
	return r
}

func (r runResult) id() string {
	return regexp.MustCompile(`creto: run (\d+)`).FindStringSubmatch(r.stderr)[1]
}

// restore fetches a run's saved work, and puts its refs below refs/restored/ on the host. It returns the
// directory and what the command says.
func (d *deliveryTest) restore(id string) (dir, text string) {
	d.Helper()
	dir = filepath.Join(d.TempDir(), "saved")
	out, err := d.cluster.Command(d.Context(), "sandbox", "fetch", id, dir, "--agent", d.agent.Name).CombinedOutput()
	if err != nil {
		d.Fatalf("fetch the work of run %s: %v\n%s", id, err, out)
	}
	if bundle := filepath.Join(dir, "work.bundle"); strings.Contains(string(out), bundle) {
		d.host.Git(d.name, "fetch", bundle, "+refs/saved/*:refs/restored/*")
	}
	return dir, string(out)
}

// wantRecord checks that the ledger shows a run as failed, and why.
func (d *deliveryTest) wantRecord(r runResult, text string) {
	d.Helper()
	got := d.cluster.Run(d, "sandbox", "show", r.id(), "--agent", d.agent.Name, "-o", "json")
	if !strings.Contains(got, `"state": "failed"`) || !strings.Contains(got, text) {
		d.Errorf("got %s, want a failed run and %q", got, text)
	}
}

func (d *deliveryTest) wantGit(want string, args ...string) {
	d.Helper()
	if got := d.host.Git(d.name, args...); got != want {
		d.Errorf("git %q: got %q, want %q", args, got, want)
	}
}

// branches returns the branches below agent/.
func (d *deliveryTest) branches() []string {
	return strings.Fields(d.host.Git(d.name, "for-each-ref", "--format=%(refname:short)", "refs/heads/agent"))
}

// awaitRequest returns the pending request, once the run's own branch shows that the program has ended.
func (d *deliveryTest) awaitRequest() (id string) {
	sandboxtest.Eventually(d, func() error {
		if id = d.cluster.Run(d, "approval", "list", "--state", "pending", "-q"); id == "" || len(d.branches()) < 2 {
			return errors.New("no push waits after the program")
		}
		return nil
	})
	return id
}

type deliveryCase struct {
	name string
	test func(*deliveryTest)
}

func TestRunLosesNoWork(t *testing.T) {
	lane.System(t)
	runDeliveryCases(t, []deliveryCase{
		{"failure", testFailedProgram}, {"approval", testLateApproval}, {"denial", testDenial}, {"nested", testOtherDirectories},
		{"no delivery", testNoDelivery}, {"uploaded clone", testUploadedClone},
		{"killed job", func(d *deliveryTest) { testAbandonedRun(d, 5*time.Second, 0) }},
	})
}

func TestRunLosesNoWorkInRareCases(t *testing.T) {
	lane.System(t)
	runDeliveryCases(t, []deliveryCase{
		{"timeout", testTimeout}, {"leftover git", testLeftoverGit}, {"moved", testMovedBranch}, {"colleague", testColleaguesCommit},
		{"stash", testStashConflict}, {"no issue", testUnreadableIssue}, {"submodules", testSubmodules}, {"reference", testReferenceClone},
		{"base", testBase}, {"edited upload", testEditedUpload}, {"full disk", testFullDisk},
		{"sleeping laptop", func(d *deliveryTest) { testAbandonedRun(d, 0, 5) }},
	})
}

func runDeliveryCases(t *testing.T, cases []deliveryCase) {
	host := githost.Start(t)
	cluster, _ := startPushCluster(t, host)
	agent := cluster.Agent(t)
	for i, c := range cases {
		name := fmt.Sprintf("acme/app%d.git", i)
		url := host.Create(name, map[string]string{"status": "old", ".gitignore": "*.log"})
		t.Run(c.name, func(t *testing.T) { c.test(&deliveryTest{t, cluster, host, agent, name, url}) })
	}
}

func testFailedProgram(d *deliveryTest) {
	upload := d.TempDir()
	must(d.T, os.WriteFile(filepath.Join(upload, "my [key] *.env"), nil, 0o600))
	r := d.want(<-d.start(`git checkout -qb side; git commit -qm Side --allow-empty; git checkout -q -
echo new >status; touch new out.log .git/index.lock; exit 3`, "--upload", upload), 3, "not pushed: the local branch side", `not pushed: the new files "new"`)
	d.wantRecord(r, `"exit_code": 3`)
	d.wantGit("status", "diff", "--name-only", "main", r.Branch)
	// Without an API, the repository is not known to be private.
	d.wantGit("Creto-Run", "log", "-1", "--format=%(trailers:keyonly)", r.Branch)
	d.wantGit(r.Branch, "for-each-ref", "--format=%(refname:short)", "refs/heads/agent")
}

// The upload is a clone with a branch of its own, an ignored file and a new one.
func testUploadedClone(d *deliveryTest) {
	upload := d.TempDir()
	git := func(args ...string) { d.host.Git("", append([]string{"-C", upload}, args...)...) }
	git("clone", filepath.Join(d.host.Root, d.name), ".")
	git("branch", "draft", d.host.Git("", "-C", upload, "commit-tree", "-p", "main", "-m", "Draft", "main^{tree}"))
	for _, name := range []string{"debug.log", "plan"} {
		must(d.T, os.WriteFile(filepath.Join(upload, name), []byte("private"), 0o600))
	}
	r := d.want(<-d.start(`test ! -e debug.log; test -e plan; echo new >status; git add .; git commit -qm New`, "--upload", upload), 0, "what git ignores: debug.log")
	d.wantGit("New", "log", "--format=%s", "--all", "--not", "main")
	d.wantGit("status", "diff", "--name-only", "main", r.Branch)

	must(d.T, os.WriteFile(filepath.Join(upload, "status"), []byte("private"), 0o600))
	d.want(<-d.start("true", "--upload", upload), 1, "--upload changes tracked files, which the run would publish: status")
	ended := d.start("git commit -qam Mine; ! git push origin HEAD:refs/heads/agent/mine", "--upload", upload, "--wait=false")
	d.denyFinding(`has the uploaded file \"status\"`)
	d.want(<-ended, 0)
	d.wantGit("New", "log", "--format=%s", "--all", "--not", "main")
}

// denyFinding denies the push that waits.
func (d *deliveryTest) denyFinding(finding string) {
	var id string
	sandboxtest.Eventually(d, func() error {
		if id = d.cluster.Run(d, "approval", "list", "--state", "pending", "-q"); id == "" {
			return errors.New("no push waits")
		}
		return nil
	})
	if shown := d.cluster.Run(d, "approval", "show", id); !strings.Contains(shown, finding) {
		d.Errorf("the request lacks %q:\n%s", finding, shown)
	}
	d.cluster.Run(d, "approval", "deny", id, "--as", "dev-approver", "--yes", "--reason", "No")
}

// Saving runs git after the program, and must not change the exit code or the record.
func testNoDelivery(d *deliveryTest) {
	r := d.want(<-d.start("echo new >status; git commit -qam New; echo draft >notes; exit 3", "--wait=false"), 3, "creto sandbox fetch")
	d.wantRecord(r, `"exit_code": 3`)
	d.restore(r.id())
	d.wantGit("new", "show", "refs/restored/branches/main:status")
	d.wantGit("draft", "show", "refs/restored/uncommitted:notes")
	if r := d.want(<-d.start("cat status", "--wait=false"), 0); r.WorkSaved || strings.Contains(r.stderr, "saved") {
		d.Errorf("a run without changes has saved work:\n%s", r.stderr)
	}
}

func testEditedUpload(d *deliveryTest) {
	upload := d.TempDir()
	for _, name := range []string{"plan", "key"} {
		must(d.T, os.WriteFile(filepath.Join(upload, name), nil, 0o600))
	}
	r := d.want(<-d.start("echo edited >plan", "--upload", upload), 0, "creto sandbox fetch")
	d.restore(r.id())
	d.wantGit("plan", "diff", "--name-only", "main", "refs/restored/uncommitted")
}

func testFullDisk(d *deliveryTest) {
	r := d.want(<-d.start("echo new >status; git commit -qam New; echo draft >notes; cat /dev/zero >out.log || true", "--wait=false"), 0)
	dir, _ := d.restore(r.id())
	d.wantGit("new", "show", "refs/restored/branches/main:status")
	if notes, err := os.ReadFile(filepath.Join(dir, "files", "notes")); string(notes) != "draft\n" {
		d.Errorf("got %q and the error %v, want the uncommitted file:\n%s", notes, err, r.stderr)
	}
}

func testBase(d *deliveryTest) {
	d.host.Git(d.name, "update-ref", "refs/heads/release", d.host.Git(d.name, "commit-tree", "-p", "main", "-m", "Release", "main^{tree}"))
	d.host.Git(d.name, "update-ref", "refs/heads/main", d.host.Git(d.name, "commit-tree", "-p", "main", "-m", "Later", "main^{tree}"))
	r := d.want(<-d.start("git merge -q --no-edit origin/main", "--base", "release"), 0)
	d.wantGit("Release", "log", "-1", "--format=%s", r.Branch+"^")
	if d.host.Git(d.name, "log", "-1", "--format=%(trailers:key=Creto-Run)", r.Branch) == "" || r.WorkSaved {
		d.Errorf("the merge has no trailers, or its work is saved although it was pushed:\n%s", r.stderr)
	}
}

func testTimeout(d *deliveryTest) {
	r := d.want(<-d.start("echo new >status; sleep 600", "--timeout", "10s"), 2, "stopped after 10s", "branch: agent/run-")
	d.wantRecord(r, `"reason": "the run reached its timeout; `)
	d.wantGit("new", "show", d.branches()[0]+":status")
}

func testLateApproval(d *deliveryTest) {
	ended := d.start(pushAndLeave)
	id := d.awaitRequest()
	spare := "refs/heads/" + d.branches()[1]
	d.host.Git(d.name, "update-ref", spare, d.host.Git(d.name, "commit-tree", "-p", spare, "-m", "Colleague", "main^{tree}"))
	d.cluster.Run(d, "approval", "approve", id, "--as", "dev-approver", "--yes")
	d.want(<-ended, 0, "branch: main")
	d.wantGit("new", "show", "main:status")
	// The node deletes its spare branches, except the one that has somebody else's commit.
	d.wantGit("Colleague", "for-each-ref", "--format=%(subject)", "refs/heads/agent")
}

func testLeftoverGit(d *deliveryTest) {
	ended := d.start(leaveGit)
	d.cluster.Run(d, "approval", "approve", d.awaitRequest(), "--as", "dev-approver", "--yes")
	d.want(<-ended, 0, "branch: main")
	d.wantGit("new", "show", "main:status")
}

func testDenial(d *deliveryTest) {
	ended := d.start(pushAndLeave)
	d.cluster.Run(d, "approval", "deny", d.awaitRequest(), "--as", "dev-approver", "--yes", "--reason", "No")
	d.want(<-ended, 8, "the push to main did not arrive: an approver denied", `Reason: \"No\"; `, "its commits are on agent/run-")
	d.wantGit("old", "show", "main:status")
}

// An approval is for one move of the branch, and must not overwrite a later commit.
func testMovedBranch(d *deliveryTest) {
	ended := d.start(pushAndLeave)
	id := d.awaitRequest()
	d.host.Git(d.name, "update-ref", "refs/heads/main", d.host.Git(d.name, "commit-tree", "-p", "main", "-m", "Later", "main^{tree}"))
	// If the run sees the move first, it withdraws the request.
	_ = d.cluster.Command(d.Context(), "approval", "approve", id, "--as", "dev-approver", "--yes").Run()
	d.want(<-ended, 8, "the push to main did not arrive")
	d.wantGit("Later", "log", "-1", "--format=%s", "main")
}

// The agent amends what it has pushed, after a colleague has added a commit to the run's branch.
func testColleaguesCommit(d *deliveryTest) {
	ended := d.start(`git commit -qm First --allow-empty; git push -q origin HEAD
while git ls-remote origin 'agent/*' | grep -q $(git rev-parse HEAD); do sleep 0.2; done
echo new >status; git commit -qa --amend -m Amended`)
	sandboxtest.Eventually(d, func() error {
		if len(d.branches()) == 0 {
			return errors.New("the run has pushed nothing")
		}
		return nil
	})
	own := d.branches()[0]
	d.host.Git(d.name, "update-ref", "refs/heads/"+own, d.host.Git(d.name, "commit-tree", "-p", own, "-m", "Colleague", "main^{tree}"))
	r := d.want(<-ended, 8, "the push to "+own+" did not arrive")
	d.wantGit("Colleague", "log", "-1", "--format=%s", own)
	d.wantGit("new", "show", r.Branch+":status")
}

func testOtherDirectories(d *deliveryTest) {
	r := d.want(<-d.start(`git worktree add -q --detach trees/a; echo tree >trees/a/status
git checkout -qb side; echo side >status; git commit -qam Side; git checkout -q -
echo own >status; git commit -qam Own; git merge side || true
git init -q package; git -C package commit -qm First --allow-empty`), 8,
		"left a merge or a rebase unfinished", workDir+"/package are not pushed", "changes in the worktree "+workDir+"/trees/a")
	d.wantGit(".gitignore\nstatus", "ls-tree", "--name-only", r.Branch)
	if _, text := d.restore(r.id()); !strings.Contains(text, "the repository that was in "+workDir+"/package") {
		d.Errorf("the nested repository is not saved:\n%s", text)
	}
}

// Each submodule hides its work from git status in another way.
func testSubmodules(d *deliveryTest) {
	d.want(<-d.start(`for name in branch deinit detached ignored empty broken; do git submodule add -q `+d.url+` $name; done
git config -f .gitmodules submodule.ignored.ignore dirty; git config -f .gitmodules submodule.broken.ignore all
git -C deinit commit -qm Work --allow-empty; git commit -qam Submodules
git -C branch switch -qc fix; git -C branch commit -qm Work --allow-empty; git -C branch switch -q -
git -C detached switch -qd; git -C detached commit -qm Work --allow-empty; git submodule -q update detached
git submodule deinit -q -f deinit empty; echo new >empty/file; echo new >ignored/status
echo '[' >.git/modules/broken/config`), 8,
		"commits in the nested repository "+workDir+"/branch", "commits in the nested repository "+workDir+"/deinit",
		"without a branch in "+workDir+"/detached",
		"changes in the submodule "+workDir+"/ignored", "files in "+workDir+"/empty", "cannot check the nested repository "+workDir+"/broken")
}

// The agent only reads a clone of a tag that is on no branch, and leaves a stash.
func testReferenceClone(d *deliveryTest) {
	r := d.want(<-d.start(`git init -q /tmp/library
GIT_COMMITTER_DATE=2020-01-01T00:00:00Z git -C /tmp/library commit -qm Release --allow-empty; git -C /tmp/library tag v2
git clone -q --depth 1 --branch v2 file:///tmp/library reference
echo stashed >status; git stash -q; touch new; git add new`), 0, "not pushed: the local stash", workDir+"/reference is left out")
	d.wantGit(".gitignore\nnew\nstatus", "ls-tree", "--name-only", r.Branch)
}

func testStashConflict(d *deliveryTest) {
	r := d.want(<-d.start("echo a >status; git stash -q; echo b >status; git commit -qam B; git stash pop || true"), 8, "conflict markers")
	d.wantRecord(r, "work was not delivered; the last command exited with code 0")
}

// The clone succeeds, and is the last command.
func testUnreadableIssue(d *deliveryTest) {
	r := d.want(<-d.start("true", "--issue", "1"), 2)
	d.wantRecord(r, "the run failed before its program started")
	d.wantRecord(r, `"exit_code": -1`)
}

// The calls are those of a command that is killed, but with short limits.
func testAbandonedRun(d *deliveryTest, idle time.Duration, finishWithin uint32) {
	ctx := context.WithoutCancel(d.Context())
	s := d.agent.Create(d, creto.SandboxOptions{Secrets: []string{"git-token", kind.RunSecret}, IdleTimeout: idle})
	env := map[string]string{"GIT_AUTHOR_NAME": "a", "GIT_COMMITTER_NAME": "a", "EMAIL": "a@example.com"}
	_, err := s.Exec(ctx, creto.Command{Args: runspec.CloneCommand(d.url, "/tmp/work"), Env: env})
	must(d.T, err)
	sandboxtest.Eventually(d, func() error {
		resp, err := cretov1.NewRunDeliveryServiceClient(d.agent.Client).BeginRun(ctx, &cretov1.BeginRunRequest{
			Tenant: d.cluster.Tenant(), Claim: s.ID(), Deliver: true, FinishWithinSeconds: finishWithin,
		})
		if !resp.GetDone() {
			return fmt.Errorf("the run has not begun: %v", err)
		}
		return nil
	})
	_, err = s.StartDetached(ctx, creto.Command{Args: []string{"sh", "-c", "echo new >/tmp/work/status; sleep 600"}, Daemon: true})
	must(d.T, err)
	sandboxtest.Eventually(d, func() error {
		if end := d.cluster.Info(d, s.ID()).GetSession().GetEndReason(); end != string(kind.EndIdle) {
			return fmt.Errorf("the run's end is %q", end)
		}
		return nil
	})
	d.wantGit("new", "show", d.branches()[0]+":status")
}

// The only place is taken for longer than one request can wait.
func TestRunWaitsForAPlace(t *testing.T) {
	lane.Long(t)
	c := sandboxtest.Start(t, sandboxtest.Options{Config: "images: {host: true}\ncapacity: 1\n"})
	c.SetTemplate(t, kind.TemplateBody{})
	agent := c.Agent(t)
	agent.Create(t, creto.SandboxOptions{Timeout: 90 * time.Second})
	args := []string{"run", "--agent", agent.Name, "--sandbox", sandboxtest.Template}
	released := c.Command(t.Context(), append(args, "--", "true")...)
	if out, _ := released.CombinedOutput(); released.ProcessState.ExitCode() != 6 || !strings.Contains(string(out), "with --wait") {
		t.Errorf("got the exit code %d without --wait, want 6 and a hint:\n%s", released.ProcessState.ExitCode(), out)
	}
	out, err := c.Command(t.Context(), append(args, "--wait", "--", "true")...).CombinedOutput()
	if err != nil || !strings.Contains(string(out), "waiting for a free place") {
		t.Errorf("got the error %v, want a run after a wait:\n%s", err, out)
	}
}
