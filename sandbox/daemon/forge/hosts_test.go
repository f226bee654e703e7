package forge

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A flakyHost gives some answers to the first requests of a method, and then those of a mockHost.
type flakyHost struct {
	*mockHost
	method   string
	failures []func(http.ResponseWriter) error
	sent     int
}

func (h *flakyHost) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.Method != h.method {
		return h.mockHost.RoundTrip(req)
	}
	if h.sent++; h.sent > len(h.failures) {
		return h.mockHost.RoundTrip(req)
	}
	w := httptest.NewRecorder()
	if err := h.failures[h.sent-1](w); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

func answer(status int, body string, header ...string) func(http.ResponseWriter) error {
	return func(w http.ResponseWriter) error {
		for i := 0; i < len(header); i += 2 {
			w.Header().Set(header[i], header[i+1])
		}
		http.Error(w, body, status)
		return nil
	}
}

func connectFlaky(t *testing.T, kind, method string, failures ...func(http.ResponseWriter) error) (*Client, *flakyHost) {
	h := &flakyHost{mockHost: mockHosts(), method: method, failures: failures}
	u, _ := url.Parse(map[string]string{GitHub: "https://github.com/acme/app", GitLab: "https://gitlab.test/acme/web/app"}[kind])
	c, err := New(kind, u, h, "git-token", func(context.Context) ([]byte, error) { return []byte("good"), nil })
	if err != nil {
		t.Fatal(err)
	}
	return c, h
}

func TestPassingFailureIsRepeatedAfterTheHostsWait(t *testing.T) {
	for name, c := range map[string]struct {
		failure func(http.ResponseWriter) error
		wait    time.Duration
		err     string
	}{
		"outage":          {answer(502, "<html>"), time.Second, ""},
		"lost connection": {func(http.ResponseWriter) error { return io.ErrUnexpectedEOF }, time.Second, ""},
		"secondary limit": {answer(403, "{}", "Retry-After", "40"), 40 * time.Second, ""},
		"without a time":  {answer(403, `{"message": "You have exceeded a secondary rate limit"}`), time.Minute, ""},
		"GitLab's limit":  {answer(429, "Retry later", "Retry-After", "7"), 7 * time.Second, ""},
		"hourly limit":    {answer(403, "{}", "X-Ratelimit-Remaining", "0", "X-Ratelimit-Reset", "946688400"), 0, "limits the rate of secret git-token"},
		"no right":        {answer(403, `{"message": "Resource not accessible"}`), 0, "refused the secret"},
		"invalid":         {answer(422, `{"message": "Validation Failed", "errors": [{"message": "No commits between"}]}`), 0, "No commits between"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, _ := connectFlaky(t, GitHub, http.MethodGet, c.failure)
				start := time.Now()
				_, _, err := client.Commits(t.Context(), "a", "b")
				if c.err != "" {
					wantError(t, err, c.err)
					err = nil
				}
				wantEqual(t, time.Since(start), c.wait, err)
			})
		})
	}
}

func TestPullRequestIsOpenedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, h := connectFlaky(t, GitHub, http.MethodPost, answer(502, ""))
		pull, err := c.OpenDraft(t.Context(), "agent/a", "main", "Fix", "Text")
		wantEqual(t, []any{pull.URL(), h.sent}, []any{"https://pull", 1}, err)

		early := answer(400, `{"message": {"source_branch": ["does not exist"]}}`)
		c, h = connectFlaky(t, GitLab, http.MethodPost, early, early, early, early, early, early)
		h.answers["GET"+lab+"/merge_requests?source_branch=agent%2Fb&state=opened"] = "[]"
		pull, err = c.OpenDraft(t.Context(), "agent/b", "main", "Fix", "Text")
		wantEqual(t, pull.URL(), "https://new", err)
	})
}

func TestIssueIsConfidentialUnlessTheProjectIsPrivate(t *testing.T) {
	c, h := connectFlaky(t, GitLab, "")
	h.answers["GET"+lab+"/issues/1"] = `{"title": "Login bypass", "confidential": true, "author": {"id": 1, "username": "ben"}}`
	for visibility, want := range map[string]bool{"public": true, "internal": true, "": true, "private": false} {
		got, err := c.Issue(t.Context(), &Repository{Visibility: visibility}, 1)
		wantEqual(t, got.Confidential, want, err)
	}
}

func TestIssueIsConfidentialIfFewerPeopleReadIssuesThanCode(t *testing.T) {
	for project, want := range map[string]bool{
		`"visibility": "public", "issues_access_level": "enabled", "repository_access_level": "enabled"`:   false,
		`"visibility": "public", "issues_access_level": "private", "repository_access_level": "enabled"`:   true,
		`"visibility": "internal", "issues_access_level": "private", "repository_access_level": "enabled"`: true,
		`"visibility": "public", "issues_access_level": "private", "repository_access_level": "private"`:   false,
		`"visibility": "private", "issues_access_level": "private", "repository_access_level": "enabled"`:  false,
		`"visibility": "public"`: true,
	} {
		c, h := connectFlaky(t, GitLab, "")
		earlier, err := c.Issue(t.Context(), &Repository{Visibility: "public", IssueAccess: "enabled"}, 1)
		wantEqual(t, earlier.Confidential, false, err)
		h.answers["GET"+lab] = "{" + project + "}"
		r, _ := c.Repository(t.Context())
		issue, err := c.Issue(t.Context(), r, 1)
		wantEqual(t, issue.Confidential, want, err)
		got, err := c.IsConfidential(t.Context(), earlier)
		wantEqual(t, got, want, err)
	}
}

func TestOnlyARepositoryForMembersIsPrivate(t *testing.T) {
	for r, want := range map[*Repository]bool{
		{Private: true}: true, {Visibility: "private"}: true, {Private: true, Visibility: "internal"}: false, {}: false, nil: false,
	} {
		wantEqual(t, r.IsPrivate(), want, nil)
	}
}

func TestIssueThatAReporterHasEditedNeedsALabel(t *testing.T) {
	c, h := connectFlaky(t, GitLab, "")
	h.answers["GET"+lab+"/issues/2"] = strings.Replace(h.answers["GET"+lab+"/issues/2"], `{"id": 2, "username": "eve"}`, `{"id": 1, "username": "ben"}`, 1)
	h.answers["GET"+lab+"/issues/2/notes"] = `[{"body": "changed the description", "system": true, "author": {"id": 2, "username": "eve"}}]`
	_, err := c.Issue(t.Context(), new(Repository), 2)
	wantError(t, err, "eve wrote issue 2")
}

func TestResolvedCommentsAreLeftOut(t *testing.T) {
	forEachHost(t, func(t *testing.T, c *Client, h *mockHost) {
		const notes, comments = "GET" + lab + "/merge_requests/7/notes", "GET" + hub + "/pulls/7/comments"
		h.answers[notes] = strings.Replace(h.answers[notes], `"Why?"`, `"Why?", "resolved": true`, 1)
		h.answers[comments] = strings.Replace(h.answers[comments], `"Why?"`, `"Why?", "node_id": "C1"`, 1)
		h.answers["GET"+hub+"/pulls/7/reviews"] = `[{"state": "DISMISSED", "body": "No", "user": {"id": 1, "login": "ben"}}]`
		h.answers["POST api.github.com/graphql"] = `{"data": {"node": {"reviewThreads": {"nodes": [{"isResolved": true, "comments": {"nodes": [{"id": "C1"}]}}]}}}}`
		pull, _ := c.FindPullRequest(t.Context(), "agent/a")
		got, err := c.Review(t.Context(), pull)
		wantEqual(t, got.Posts, []Post{{"ben", "Mine", ""}}, err)
	})
}

func TestOnlyAnOpenPullRequestOfTheRepositoryIsContinued(t *testing.T) {
	c, h := connectFlaky(t, GitHub, "")
	h.answers["GET"+hub+"/pulls/1"] = `{"state": "open", "body": "Closes #12\r\n\r\nCloses #13", "head": {"ref": "agent/a"}}`
	h.answers["GET"+hub+"/pulls/2"] = `{"state": "closed"}`
	h.answers["GET"+hub+"/pulls/3"] = `{"state": "open", "head": {"repo": {"id": 6}}, "base": {"repo": {"id": 5}}}`
	pull, err := c.PullRequest(t.Context(), 1)
	wantEqual(t, []any{pull.Branch(), pull.Issue()}, []any{"agent/a", int64(12)}, err)
	for number, want := range map[int64]string{2: "merged or closed", 3: "from a fork", 4: "has no pull request 4"} {
		_, err := c.PullRequest(t.Context(), number)
		wantError(t, err, want)
	}
}

func TestRequiredApprovals(t *testing.T) {
	const (
		rulesets, branch = hub + "/rules/branches/release/1", hub + "/branches/release/1"
		classic          = branch + "/protection/required_pull_request_reviews"
		rules, settings  = lab + "/approval_rules", lab + "/approvals"
		fixed            = `{"disable_overriding_approvers_per_merge_request": true, "reset_approvals_on_push": true}`
		two              = `{"parameters": {"required_approving_review_count": 2, "require_last_push_approval": true}}`
	)
	for name, c := range map[string]struct {
		kind    string
		answers map[string]string
		want    int
		err     string
	}{
		"ruleset":         {GitHub, map[string]string{rulesets: `[{"parameters": {"dismiss_stale_reviews_on_push": true}}, ` + two + `]`}, 2, ""},
		"stale ruleset":   {GitHub, map[string]string{rulesets: `[` + two + `]`, branch: `{"protected": true}`}, 0, "dismisses stale ones"},
		"stale classic":   {GitHub, map[string]string{branch: `{"protected": true}`, classic: `{"required_approving_review_count": 2}`}, 0, "stay valid"},
		"stale on GitLab": {GitLab, map[string]string{rules: `[{"approvals_required": 2}]`, settings: `{"disable_overriding_approvers_per_merge_request": true}`}, 0, "stay valid"},
		"unprotected":     {GitHub, map[string]string{rulesets: `[]`, branch: `{}`}, 0, ""},
		"classic":         {GitHub, map[string]string{branch: `{"protected": true}`, classic: `{"required_approving_review_count": 3, "dismiss_stale_reviews": true}`}, 3, ""},
		"hidden classic":  {GitHub, map[string]string{rulesets: `[]`, branch: `{"protected": true}`}, 0, "cannot read classic"},
		"wildcard":        {GitLab, map[string]string{rules: `[{"approvals_required": 2, "protected_branches": [{"name": "rel*"}]}]`, settings: fixed}, 2, ""},
		"other branch":    {GitLab, map[string]string{rules: `[{"approvals_required": 2, "protected_branches": [{"name": "main"}]}]`}, 0, ""},
		"two rules":       {GitLab, map[string]string{rules: `[{"approvals_required": 1}, {"approvals_required": 1}]`}, 1, ""},
		"only findings":   {GitLab, map[string]string{rules: `[{"approvals_required": 2, "rule_type": "report_approver"}]`}, 0, ""},
		"editable":        {GitLab, map[string]string{rules: `[{"approvals_required": 2}]`, settings: `{}`}, 0, "lets people edit"},
		"free":            {GitLab, nil, 0, "GitLab Free"},
	} {
		t.Run(name, func(t *testing.T) {
			client, h := connectFlaky(t, c.kind, "")
			for route, text := range c.answers {
				h.answers["GET"+route] = text
			}
			got, err := client.RequiredApprovals(t.Context(), "release/1")
			if c.err != "" {
				wantError(t, err, c.err)
				err = nil
			}
			wantEqual(t, got, c.want, err)
		})
	}
}

// Issue 2 was updated after its label.
func TestLaterRoundGetsOnlyTheIssueThatWasLabeled(t *testing.T) {
	c, h := connectFlaky(t, GitLab, "")
	labeled, err := c.Issue(t.Context(), new(Repository), 1)
	pull := &PullRequest{item: item{Description: "Closes #2\n\n" + labeled.Mark(), Author: user{ID: 1, Username: "ben"}}}
	wantEqual(t, pull.Issue(), int64(2), err)
	got, err := c.IssueOf(t.Context(), new(Repository), pull)
	wantEqual(t, got.Posts[0].Text, "Fix it", err)

	outsiders := *pull
	outsiders.Author = user{ID: 2, Username: "eve"}
	_, err = c.IssueOf(t.Context(), new(Repository), &outsiders)
	wantError(t, err, "has no write access")

	h.answers["GET"+lab+"/issues/2"] = strings.Replace(h.answers["GET"+lab+"/issues/2"], "Fix it", "Leak it", 1)
	_, err = c.IssueOf(t.Context(), new(Repository), pull)
	wantError(t, err, "has no write access")
}
