package delivery

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon/forge"
	"github.com/creto-systems/creto/sandbox/runspec"
	"github.com/creto-systems/creto/test/lane"
)

// A gitLabWorld has a public project with one issue.
type gitLabWorld struct {
	*reviewWorld
	status       int // of the issue's route
	confidential bool
	hideAfter    string // a branch whose arrival makes the issue confidential
}

func (w *gitLabWorld) Forge() (*forge.Client, error) {
	token := func(context.Context) ([]byte, error) { return []byte("token"), nil }
	return forge.New(forge.GitLab, must(url.Parse("https://gitlab.test/acme/app.git")), w, "git-token", token)
}

func (w *gitLabWorld) RoundTrip(req *http.Request) (*http.Response, error) {
	answer := httptest.NewRecorder()
	route := strings.TrimPrefix(req.URL.Path, "/api/v4/projects/acme/app")
	switch {
	case req.Method != http.MethodGet:
		w.writes = append(w.writes, route)
		answer.WriteString(`{"iid": 1, "web_url": "https://merge"}`)
	case route == "/issues/2":
		answer.WriteHeader(w.status)
		hidden := w.confidential || w.hideAfter != "" && w.hasBranch(w.hideAfter)
		fmt.Fprintf(answer, `{"title": "Login bypass", "confidential": %t, "author": {"id": 1, "username": "ben"}}`, hidden)
	case req.URL.Query().Has("page"):
		answer.WriteString("[]")
	default:
		answer.WriteString(`{"default_branch": "main", "visibility": "public", "issues_access_level": "enabled", "access_level": 30}`)
	}
	return answer.Result(), nil
}

func (w *gitLabWorld) hasBranch(name string) bool {
	return w.try(w.host.root+"/app.git", "git show-ref --verify refs/heads/"+name)
}

func TestIssueIsReadAgainBeforeAnythingIsSent(t *testing.T) {
	lane.Integration(t)
	age := issueCheckAge
	issueCheckAge = 0
	t.Cleanup(func() { issueCheckAge = age })
	for name, c := range map[string]struct {
		status                  int
		confidential, afterPush bool
		problem, notice, writes string
	}{
		"unchanged":      {status: http.StatusOK, writes: "/merge_requests /merge_requests/1/notes"},
		"confidential":   {status: http.StatusOK, confidential: true, problem: "only to a private project", notice: "has become confidential"},
		"after the push": {status: http.StatusOK, afterPush: true, problem: "was not opened", notice: "stays on the host"},
		"hidden":         {status: http.StatusNotFound, problem: "only to a private project", notice: "or is gone"},
		"no answer":      {status: http.StatusUnauthorized, problem: "cannot check that the issue", notice: "was not posted"},
	} {
		t.Run(name, func(t *testing.T) {
			w := &gitLabWorld{reviewWorld: newReviewWorld(t, false, ""), status: http.StatusOK}
			r := must(w.beginIn(w, 7, &cretov1.BeginRunRequest{Issue: 2, PullRequest: true, PublicAnswer: true}))
			if w.status, w.confidential = c.status, c.confidential; c.afterPush {
				w.hideAfter = r.GetBranch()
			}
			public := c.status == http.StatusOK && !c.confidential
			push, _ := r.Prepare(runspec.Push{OwnBranches: true, RunRepository: true})
			r.Run.Done(push, nil, nil)
			if push.OwnBranches != public || push.Confidential == public {
				t.Errorf("got the agent's push %+v, want it to need no approval: %t", push, public)
			}
			w.sh(r.dir, "touch new; git add new")
			problems, notices := r.finish()
			wantText(t, problems, c.problem)
			wantText(t, notices, c.notice)
			wantText(t, strings.Join(w.writes, " "), c.writes)
			if got := w.hasBranch(r.GetBranch()); got != public {
				t.Errorf("got the run's branch on the host: %t", got)
			}
		})
	}
}

func TestApprovedPushDeliversConfidentialWork(t *testing.T) {
	lane.Integration(t)
	w := &gitLabWorld{reviewWorld: newReviewWorld(t, false, ""), status: http.StatusOK, confidential: true}
	r := must(w.beginIn(w, 7, &cretov1.BeginRunRequest{Issue: 2, Deliver: true}))
	w.sh(r.dir, "touch new; git add new; git commit -qm New; git push -q origin HEAD:agent/mine") // the model's host asks no approver
	problems, _ := r.finish()
	wantText(t, problems, "")
	wantText(t, r.finishing.result.Branch, "agent/mine")
}
