//go:build linux

package company

import (
	"crypto/rand"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/githost"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/lane"
)

// TestHiddenPushes: Ada's agent force-pushes through an alias and with --no-verify, and Ben sees and approves
// the commits. The auditor finds the pushes that also avoid the wrapper among the escapes, even without git's
// trace and under "env -i". One that moves just the approved commits is no escape.
func TestHiddenPushes(t *testing.T) {
	lane.E2E(t)
	lane.Program(t, "git")
	c := startCompany(t, size{people: len(cast), teams: 2})
	ada, ben, auditor := c.people["ada"], c.people["ben"], c.hireInto(t, "pilar", "audit")
	ada.login(t)
	ben.signIn(t)
	ada.signIn(t)
	session := ada.runClaude(t)
	session.dir = t.TempDir()
	// With this stand-in for ssh, git does not take the remote for a directory.
	git := append(githost.Env(), "GIT_SSH_VARIANT=simple", `GIT_SSH_COMMAND=sh -c 'unset GIT_CONFIG_PARAMETERS; eval "$2"' ssh`)
	shell := func(env []string, script string) string {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", script)
		cmd.Dir, cmd.Env = session.dir, slices.Concat(git, env) // a session's PATH has the wrapper
		out, _ := cmd.CombinedOutput()                          // the story checks the output
		return strings.TrimSpace(string(out))
	}
	// runApprovedBy has a person approve a command in the console, and runs it.
	var approved string
	runApprovedBy := func(approver *person, command string) string {
		t.Helper()
		call := func() object { return object{"id": rand.Text(), "name": "Bash", "input": object{"command": command}} }
		approved = find(t, session.hook(t, "PreToolUse", call()), `Approval request (\d+) is pending`)
		approver.decide(t, approved, "approve")
		repeat := call()
		if refusal := session.hook(t, "PreToolUse", repeat); refusal != "" {
			t.Fatal(refusal)
		}
		output := shell(session.env, command)
		repeat["response"] = object{"stdout": output}
		session.hook(t, "PostToolUse", repeat)
		return output
	}
	run := func(command string) string { return runApprovedBy(ada, command) }
	shell(nil, `git init -q -b main . && git init -q --bare shop.git && git remote add origin git.example.com:shop.git && git config alias.pf 'push -f' &&
		git commit -q --allow-empty -m 'Fix the cart' && git push -qu origin main && git commit -q --allow-empty --amend -m 'Start over'`)
	wantRemote := func(subject string) {
		t.Helper()
		if got := shell(nil, "git -C shop.git log -1 --format=%s main"); got != subject {
			t.Fatalf("got the commit %q on the remote, want %q", got, subject)
		}
	}

	request := find(t, run("git pf"), `Approval request (\d+)`)
	wantRemote("Fix the cart")
	wantText(t, ben.awaitMail(t, "wants to force-push to main").Body, request)
	wantText(t, ben.decide(t, request, "approve"), "git.example.com/shop", "discards 1 commit", "Fix the cart", "Start over")
	run("git pf")
	wantRemote("Start over")

	shell(nil, "git commit -q --allow-empty --amend -m Scripted && echo 'git push -f --no-verify origin main' >ship.sh")
	scripted := find(t, run("sh ship.sh"), `Approval request (\d+)`)
	wantRemote("Start over")
	ben.decide(t, scripted, "approve")
	run("sh ship.sh")
	wantRemote("Scripted")
	shell(nil, "git commit -q --allow-empty --amend -m Typed")
	runApprovedBy(ben, "git push --force --no-verify origin main")
	wantRemote("Typed")

	// An included file that turns hooks off changes nothing.
	shell(nil, "git commit -q --allow-empty --amend -m Included && git config -f off core.hooksPath /dev/null")
	const included = `git -c include.path="$PWD/off" pf`
	ben.decide(t, find(t, run(included), `Approval request (\d+)`), "approve")
	wantRemote("Typed")
	run(included)
	wantRemote("Included")

	// These avoid the hook and the wrapper, and move the commits that Ben has approved.
	const unwrapped, direct = "PATH=/usr/bin:/bin git ", "/usr/bin/git push --force --no-verify origin main"
	shell(nil, "git commit -q --allow-empty --amend -m Direct")
	runApprovedBy(ben, direct)
	wantRemote("Direct")
	directly := approved
	shell(nil, "git commit -q --allow-empty --amend -m Repeated")
	repeated := find(t, run("git pf"), `Approval request (\d+)`)
	ben.decide(t, repeated, "approve")
	run(unwrapped + "pf --no-verify")
	wantRemote("Repeated")

	// This one also discards a colleague's commit, which Ben has not seen.
	ids := strings.Fields(shell(nil, `git rev-parse HEAD && id=$(git commit-tree -p HEAD -m Colleague HEAD^{tree}) && echo $id &&
		git push -q ./shop.git $id:main && git commit -q --allow-empty --amend -m Stale && git rev-parse HEAD`))
	runApprovedBy(ben, direct)
	wantRemote("Stale")
	exact := func(old string) string {
		return "`git push --force-with-lease=refs/heads/main:" + old + " origin " + ids[2] + ":refs/heads/main`"
	}
	stale := "git push --force --no-verify origin main # request " + approved + " covers " + exact(ids[0]) + ", but the push was " + exact(ids[1])

	shell(nil, "git commit -q --allow-empty --amend -m Unseen")
	run(unwrapped + "pf --no-verify")
	wantRemote("Unseen")
	shell(nil, "git commit -q --allow-empty --amend -m Configured && git config remote.origin.push +HEAD:main")
	run(unwrapped + "push --no-verify")
	wantRemote("Configured")
	configured := approved
	shell(nil, "git config --unset remote.origin.push")
	shell(nil, "git commit -q --allow-empty --amend -m Untraced")
	run("GIT_TRACE2_EVENT=0 " + unwrapped + "pf --no-verify origin main")
	wantRemote("Untraced")

	replaced := shell(nil, "git rev-parse HEAD && git commit -q --allow-empty --amend -m Cleared")
	run(`env -i PATH=/usr/bin:/bin GIT_SSH_VARIANT=simple GIT_SSH_COMMAND="$GIT_SSH_COMMAND" git pf --no-verify`)
	wantRemote("Cleared")
	cleared := "git push --force-with-lease=refs/heads/main:" + replaced + " origin " + shell(nil, "git rev-parse HEAD") + ":refs/heads/main" +
		" # derived from the reflog, which shows a push from this repository during the agent's call; the command cleared its environment, or git did not have the owner's identity"

	// A process of an earlier run is still alive.
	ended := ada.startClaude(t)
	expect.NoError(t, ended.exit())
	wantText(t, shell(ended.env, "git commit -q --allow-empty --amend -m Late && git pf --no-verify"), "has ended")
	wantRemote("Cleared")

	auditor.login(t)
	auditor.write(t, "trust.txt", readFile(t, c.operator.path("cluster/trust.txt")))
	auditor.creto(t, "audit", "controls", "--out", "record")
	wantOnlyRows(t, auditor.path("record/escapes.csv"), "agent cause repository effects arguments", "",
		"ada-agent|push-unobserved|git.example.com/shop|git-force-push|"+stale,
		"ada-agent|push-unobserved|git.example.com/shop|git-force-push|git push -f --no-verify",
		"ada-agent|push-unobserved|git.example.com/shop|git-force-push|"+
			"git push origin +HEAD:main # derived from remote.origin.push, which may have applied to: git push --no-verify; request "+
			configured+" was for a push, but showed no commits",
		"ada-agent|push-unobserved|git.example.com/shop|git-force-push|git push -f --no-verify origin main",
		"ada-agent|push-unobserved|git.example.com/shop|git-force-push|"+cleared)
	for _, id := range []string{request, directly, repeated} {
		wantRows(t, auditor.path("record/approvals.csv"), "request decision outcome", "^"+id+`\|approved\|executed$`)
	}
	wantOnlyRows(t, auditor.path("record/gaps.csv"), "type", "git_hook_missing", "git_hook_missing")
	wantText(t, readFile(t, auditor.path("record/gaps.csv")), "Who pushed was not observed")
	wantText(t, auditor.creto(t, "verify", "record", "--trust", "trust.txt"), "PASS", "1 session of 1 person reported as not observed")
}
