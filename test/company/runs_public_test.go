//go:build linux

package company

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/test/fakes/provider"
	"github.com/creto-systems/creto/test/internal/expect"
	"github.com/creto-systems/creto/test/internal/gitea"
	"github.com/creto-systems/creto/test/lane"
)

// fixInPublic commits a fix, and leaves an edit and what it needed to find the bug.
const fixInPublic = `test ! -e debug.log && grep -q MARKER plan && echo fixed >status && git add . && git commit -qm 'Fix the totals' &&
echo more >>status && echo "$SENTRY_TOKEN" >.env.local && echo MARKER-UNTRACKED >MARKER-NAME.csv && echo MARKER-STASH >draft && git stash -qu -- draft`

// fillUpload makes a laptop's clone, with a branch that the host lacks, an ignored file and a new one.
const fillUpload = `git clone -q ` + shopURL + ` "$UPLOAD" && cd "$UPLOAD" && git lfs install --local && git lfs pull
git checkout -qb draft && echo MARKER-BRANCH >exploit && git add . && git commit -qm MARKER-COMMIT && git checkout -q main
echo debug.log >.git/info/exclude && echo MARKER-IGNORED >debug.log && echo MARKER-UPLOAD >plan`

// readAnonymously returns what a visitor without a login gets from a route of the API.
func (s *shop) readAnonymously(t *testing.T, route string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.TLS.URL+"/api/v1"+shopAPI+route, nil)
	expect.NoError(t, err)
	resp, err := s.TLS.Client().Do(req)
	expect.NoError(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("GET %s: got %s and the error %v", route, resp.Status, err)
	}
	return string(text)
}

// published returns every object of the repository, and the texts that the bot has posted.
func (s *shop) published(t *testing.T) string {
	t.Helper()
	text := s.Shell("git clone -q --mirror " + shopURL + " . && git for-each-ref && git cat-file --batch --batch-all-objects")
	for _, route := range []string{"/pulls", "/issues/comments", "/pulls/2/reviews"} {
		var posts []struct{ Title, Body string }
		expect.NoError(t, json.Unmarshal([]byte(s.readAnonymously(t, route)), &posts))
		text += fmt.Sprintln(posts)
	}
	return text
}

func wantNone(t *testing.T, place, text string, secrets ...string) {
	t.Helper()
	for _, secret := range secrets {
		if at := strings.Index(text, secret); at >= 0 {
			t.Errorf("%s has %q: %.200q", place, secret, text[max(0, at-80):])
		}
	}
}

// TestRunInPublicRepository needs root for gVisor, so it is no chapter of TestCompany.
func TestRunInPublicRepository(t *testing.T) {
	lane.System(t)
	c := startRunCompany(t, size{people: len(cast), teams: 2})
	s, ada, ben := c.forge, c.people["ada"], c.people["ben"]
	for _, name := range []string{"shop", "lib"} {
		s.Call(gitea.Admin, "PATCH /repos/acme/"+name, object{"private": false}, nil)
	}
	s.Call(gitea.Admin, "POST "+shopAPI+"/branch_protections", object{"rule_name": "main", "enable_push": true, "required_approvals": 2}, nil)
	s.Call("cleo", "POST "+shopAPI+"/issues", object{"title": "Totals are wrong", "body": "They are off by a cent."}, nil)
	c.job.write(t, "event.json", `{"repository": `+s.readAnonymously(t, "")+`}`)
	job := c.job.with("PATH=/usr/bin:/bin", "GITHUB_ACTIONS=true", "GITHUB_EVENT_PATH="+c.job.path("event.json"))
	s.Shell("UPLOAD=" + job.path("upload") + "\n" + fillUpload)
	claude := func(prompt string, flags ...string) []string {
		return slices.Concat([]string{"run", "--sandbox", "coder", "--secret", "gitea-token", "--repo", shopURL, "--pull-request"}, flags, []string{
			"--", "claude", "-p", prompt + ". Background: MARKER-PROMPT", "--model", provider.Claude,
			"--settings", `{"env": {"SENTRY_TOKEN": "MARKER-SETTINGS"}}`, "--append-system-prompt", "MARKER-SYSTEM",
		})
	}
	// The markers, the job's starter, the console, the cost and the agent's answer:
	secrets := []string{"MARKER", "ben", "/sandboxes/", "USD", "Done."}

	t.Log("Ben's job fixes the issue. Neither the repository nor the job's log shows more than the change.")
	wantText(t, job.try(t, claude("Fix it in public", "--evidence", "run.creto-run")...).String(), "(exit code 1)", "--evidence is refused")
	r := job.try(t, claude("Fix it in public", "--issue", "1", "--upload", "upload")...)
	if r.code != 0 {
		t.Fatal(r)
	}
	pull, id := s.onlyPullRequest(t), find(t, r.stderr, `creto: run (\d+)`)
	s.wantBranches(t, "main", pull.Head.Ref)
	wantText(t, r.stderr, "pull request: "+pull.URL)
	wantText(t, s.published(t), "fixed\nmore", "Closes #1", "Creto run "+id+".", "Creto-Run: "+id)
	wantNone(t, "the repository", s.published(t), append(secrets, "Requested-by")...)
	wantNone(t, "the job's log", r.stdout+r.stderr, secrets...)

	t.Log("The workload's owner learns what was left out, and reads the answer.")
	ada.login(t)
	wantText(t, ada.read(t, c.console("/sandboxes/"+id)), "MARKER-NAME.csv", ".env.local", "the local stash", "Done.")
	wantText(t, s.restore(t, ada.shell, id, "cat .env.local MARKER-NAME.csv"), "MARKER-SETTINGS\nMARKER-UNTRACKED")

	wantText(t, r.stderr, "creto sandbox fetch "+id)

	t.Log("A failed program keeps its exit code, and a missing one is no success.")
	elsewhere := ada.with("CI=true")
	r = elsewhere.try(t, "run", "--sandbox", "coder", "-o", "json", "--", "claude", "--no-such-flag")
	wantText(t, r.String(), "(exit code 1)", "has failed")
	wantNone(t, "the job's log", r.stdout+r.stderr, `"name"`, "no-such-flag")
	missing := find(t, elsewhere.try(t, "run", "--sandbox", "coder", "--", "/missing/claude").stderr, `creto: run (\d+)`)
	wantText(t, ada.try(t, "sandbox", "show", missing).String(), "failed before its program started")

	t.Log("The guide's job starts a round only for a person who can write.")
	s.Call(gitea.Admin, "PUT "+shopAPI+"/collaborators/cleo", object{"permission": "write"}, nil)
	api := job.with("GITHUB_API_URL="+s.URL.String()+"/api/v1", "TOKEN="+s.AddToken(gitea.Admin, "read:repository"))
	for login, want := range map[string]string{"cleo": "(exit code 0)", "visitor": "(exit code 1)"} {
		wantText(t, runGuidesJob(t, api.with("GITHUB_ACTOR="+login), "commenter", pull.Number).String(), want)
	}

	t.Log("A commit with a credential reaches no branch while it waits, or after Ben has denied it.")
	const key = "x7Kq2mV9bT4nR8wL1cY6dF3hJ5sA0pZeUgNo"
	mails := len(c.mail.Mails())
	waiting := startRun(t, ada.shell, claude("Add the key", "-e", "KEY="+key))
	request := c.awaitRequest(t, mails, "This push may publish a credential", waiting.ended)
	s.wantBranches(t, "main", pull.Head.Ref)
	page := ben.decide(t, request, "deny")
	wantText(t, page, "has a credential in", "config")
	wantNone(t, "the approver's page", page, key)
	wantText(t, (<-waiting.ended).String(), "(exit code 8)", `has a credential in "config"`)
	s.wantBranches(t, "main", pull.Head.Ref)
	wantNone(t, "the repository", s.published(t), append(secrets, key)...)

	t.Log("So does a copy of an uploaded file.")
	mails = len(c.mail.Mails())
	waiting = startRun(t, ada.with("PATH=/usr/bin:/bin"), claude("Rename the plan", "--upload", job.path("upload")))
	wantText(t, ben.decide(t, c.awaitRequest(t, mails, "This push may publish a credential", waiting.ended), "deny"), "has a copy of an uploaded file")
	wantText(t, (<-waiting.ended).String(), "(exit code 8)")
	wantNone(t, "the repository", s.published(t), secrets...)

	t.Log("A run that has read a private repository pushes only after Ben approves.")
	s.Call(gitea.Admin, "PATCH /repos/acme/lib", object{"private": true}, nil)
	mails = len(c.mail.Mails())
	waiting = startRun(t, ada.shell, claude("Sign nothing", "--public-answer"))
	request = c.awaitRequest(t, mails, "This push may publish a credential", waiting.ended)
	s.wantBranches(t, "main", pull.Head.Ref)
	wantText(t, ben.decide(t, request, "approve"), "acme/lib", "fewer people can read")
	wantText(t, (<-waiting.ended).String(), "(exit code 0)", `not pushed: the new files "notes"`)
	wantText(t, s.comments(pull.Number+1), "Done.")
}
