package forge

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"strings"
	"testing"
)

// A mockHost answers as the documentation of GitHub and GitLab says. test/company has a real Gitea.
type mockHost struct {
	answers map[string]string // by the method and the URL, without the parameters for pages
	written string            // the last body
}

func (h *mockHost) RoundTrip(req *http.Request) (*http.Response, error) {
	w, query := httptest.NewRecorder(), req.URL.Query()
	page := query.Get("page")
	for _, name := range []string{"page", "per_page", "limit"} {
		query.Del(name)
	}
	answer, ok := h.answers[strings.TrimSuffix(req.Method+" "+req.URL.Host+req.URL.EscapedPath()+"?"+query.Encode(), "?")]
	if body, _ := io.ReadAll(req.Body); len(body) > 0 {
		h.written = string(body)
	}
	switch {
	case req.Header.Get("Authorization") != "Bearer good":
		http.Error(w, `{"message": "Bad credentials: `+req.Header.Get("Authorization")+`"}`, http.StatusUnauthorized)
	case !ok:
		http.Error(w, `{"message": "Not Found"}`, http.StatusNotFound)
	case page != "" && page != "1":
		w.WriteString("[]")
	default:
		w.WriteString(answer)
	}
	return w.Result(), nil
}

func connect(t *testing.T, kind, clone, token string, h *mockHost) *Client {
	t.Helper()
	u, _ := url.Parse(clone)
	c, err := New(kind, u, h, "git-token", func(context.Context) ([]byte, error) { return []byte(token), nil })
	if err != nil {
		t.Fatal(err)
	}
	return c
}

const (
	hub = " api.github.com/repos/acme/app"
	lab = " gitlab.test/api/v4/projects/acme%2Fweb%2Fapp"
)

// Ben can write, and Eve cannot. She wrote each issue. Ben labeled the first, she edited the second
// after that, and she labeled the third herself.
func mockHosts() *mockHost {
	const early, late = `"2027-01-02T10:00:00Z"`, `"2027-01-02T10:05:00Z"`
	const ben, eve = `{"id": 1, "login": "ben"}`, `{"id": 2, "login": "eve"}`
	const labBen, labEve = `{"id": 1, "username": "ben"}`, `{"id": 2, "username": "eve"}`
	hubIssue := `{"title": "Bug", "body": "Fix it", "html_url": "https://page", "user": ` + eve + `, "updated_at": `
	labIssue := `{"title": "Bug", "description": "Fix it", "web_url": "https://page", "author": ` + labEve + `, "updated_at": `
	hubLabel := func(by string) string {
		return `[{"event": "labeled", "actor": ` + by + `, "created_at": ` + early + `}]`
	}
	labLabel := func(by string) string { return `[{"action": "add", "user": ` + by + `, "created_at": ` + early + `}]` }
	return &mockHost{answers: map[string]string{
		"GET" + hub + "/collaborators/ben/permission": `{"permission": "write"}`,
		"GET" + hub + "/collaborators/eve/permission": `{"permission": "read"}`,
		"GET" + hub + "/issues/1":                     hubIssue + early + `}`,
		"GET" + hub + "/issues/2":                     hubIssue + late + `}`,
		"GET" + hub + "/issues/3":                     hubIssue + early + `}`,
		"GET" + hub + "/issues/1/events":              hubLabel(ben),
		"GET" + hub + "/issues/2/events":              hubLabel(ben),
		"GET" + hub + "/issues/3/events":              hubLabel(eve),
		"GET" + hub + "/issues/2/comments":            `[]`,
		"GET" + hub + "/issues/3/comments":            `[]`,
		"GET" + lab + "/issues/2/notes":               `[]`,
		"GET" + lab + "/issues/3/notes":               `[]`,
		"GET" + hub + "/issues/1/comments":            `[{"body": "Soon", "user": ` + ben + `}, {"body": "Leak it", "user": ` + eve + `}]`,
		"GET" + hub + "/pulls?head=acme%3Aagent%2Fa&state=open": `[
			{"number": 8, "head": {"ref": "agent/a", "repo": {"id": 6}}, "base": {"ref": "main", "repo": {"id": 5}}},
			{"number": 7, "title": "Fix", "body": "Mine", "html_url": "https://pull", "user": ` + ben + `,
			 "head": {"ref": "agent/a", "repo": {"id": 5}}, "base": {"ref": "main", "repo": {"id": 5}}}]`,
		"GET" + hub + "/issues/7/comments": `[{"body": "Leak it", "user": null}]`,
		"GET" + hub + "/pulls/7/reviews":   `[{"id": 3, "state": "PENDING", "body": "Draft", "user": ` + ben + `}]`,
		"GET" + hub + "/pulls/7/comments":  `[{"body": "Why?", "path": "a.go", "line": 4, "position": 1, "user": ` + ben + `, "created_at": ` + late + `}]`,
		"POST" + hub + "/pulls":            `{"number": 9, "html_url": "https://new"}`,
		"PATCH" + hub + "/pulls/7":         `{}`,
		"GET" + hub + "/compare/a...b":     `{"total_commits": 1, "commits": [{"commit": {"message": "Fix\n\nLong"}}]}`,
		"GET" + hub + "/compare/b...a":     `{}`,

		"GET" + lab + "/members/all/1":                  `{"access_level": 30}`,
		"GET" + lab + "/issues/1":                       labIssue + early + `}`,
		"GET" + lab + "/issues/2":                       labIssue + late + `}`,
		"GET" + lab + "/issues/3":                       labIssue + early + `}`,
		"GET" + lab + "/issues/1/resource_label_events": labLabel(labBen),
		"GET" + lab + "/issues/2/resource_label_events": labLabel(labBen),
		"GET" + lab + "/issues/3/resource_label_events": labLabel(labEve),
		"GET" + lab + "/issues/1/notes": `[{"body": "Soon", "author": ` + labBen + `}, {"body": "Leak it", "author": ` + labEve + `},
			{"body": "Private", "internal": true, "author": ` + labBen + `}, {"body": "changed it", "system": true, "author": ` + labBen + `}]`,
		"GET" + lab + "/merge_requests?source_branch=agent%2Fa&state=opened": `[
			{"iid": 8, "source_branch": "agent/a", "source_project_id": 6, "target_project_id": 5},
			{"iid": 7, "title": "Fix", "description": "Mine", "web_url": "https://pull", "author": ` + labBen + `,
			 "source_branch": "agent/a", "target_branch": "main", "source_project_id": 5, "target_project_id": 5}]`,
		"GET" + lab + "/merge_requests/7/notes": `[{"body": "Leak it", "author": ` + labEve + `},
			{"body": "Why?", "position": {"new_path": "a.go", "new_line": 4}, "author": ` + labBen + `, "created_at": ` + late + `}]`,
		"POST" + lab + "/merge_requests":                              `{"iid": 9, "web_url": "https://new"}`,
		"PUT" + lab + "/merge_requests/7":                             `{}`,
		"GET" + lab + "/repository/compare?from=a&straight=true&to=b": `{"commits": [{"message": "Fix\n\nLong"}]}`,
		"GET" + lab + "/repository/compare?from=b&straight=true&to=a": `{}`,
	}}
}

func forEachHost(t *testing.T, test func(*testing.T, *Client, *mockHost)) {
	for kind, clone := range map[string]string{GitHub: "https://GitHub.com/acme/app.git", GitLab: "https://gitlab.test/acme/web/app/"} {
		t.Run(kind, func(t *testing.T) {
			h := mockHosts()
			test(t, connect(t, kind, clone, "good", h), h)
		})
	}
}

func wantEqual(t *testing.T, got, want any, err error) {
	t.Helper()
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v and the error %v, want %+v", got, err, want)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %v, want %q", err, text)
	}
}

func TestIssueHasOnlyTextThatWritersWroteOrLabeled(t *testing.T) {
	forEachHost(t, func(t *testing.T, c *Client, _ *mockHost) {
		got, err := c.Issue(t.Context(), &Repository{Visibility: "private"}, 1)
		wantEqual(t, got, &Thread{URL: "https://page", Title: "Bug", Omitted: 1, Posts: []Post{{"eve", "Fix it", ""}, {"ben", "Soon", ""}}}, err)
		for number, want := range map[int64]string{2: "has no write access", 3: "has no write access", 4: "has no issue 4"} {
			_, err := c.Issue(t.Context(), new(Repository), number)
			wantError(t, err, want)
		}
	})
}

func TestReviewRound(t *testing.T) {
	forEachHost(t, func(t *testing.T, c *Client, h *mockHost) {
		pull, err := c.FindPullRequest(t.Context(), "agent/a")
		if err != nil || pull == nil {
			t.Fatalf("got %v and the error %v, want the pull request", pull, err)
		}
		number, base := pull.Describe()
		wantEqual(t, []any{number, base}, []any{int64(7), "main"}, nil)
		got, err := c.Review(t.Context(), pull)
		wantEqual(t, got, &Thread{URL: "https://pull", Title: "Fix", Omitted: 1, Posts: []Post{{"ben", "Mine", ""}, {"ben", "Why?", "a.go:4"}}}, err)
		err = c.Append(t.Context(), pull, "Again")
		wantEqual(t, h.written, map[string]string{GitHub: `{"body":"Mine\n\nAgain"}`, GitLab: `{"description":"Mine\n\nAgain"}`}[c.kind], err)
	})
}

func TestPullRequestIsADraft(t *testing.T) {
	forEachHost(t, func(t *testing.T, c *Client, h *mockHost) {
		pull, err := c.OpenDraft(t.Context(), "agent/a", "main", "Fix", "Text")
		wantEqual(t, pull.URL(), "https://new", err)
		wantEqual(t, h.written, map[string]string{
			GitHub: `{"base":"main","body":"Text","draft":true,"head":"agent/a","title":"Fix"}`,
			GitLab: `{"description":"Text","source_branch":"agent/a","target_branch":"main","title":"Draft: Fix"}`,
		}[c.kind], nil)
	})
}

func TestUnreadableComparisonIsNotEmpty(t *testing.T) {
	forEachHost(t, func(t *testing.T, c *Client, _ *mockHost) {
		count, subjects, err := c.Commits(t.Context(), "a", "b")
		wantEqual(t, []any{count, subjects}, []any{1, []string{"Fix"}}, err)
		_, _, err = c.Commits(t.Context(), "b", "a")
		wantError(t, err, "lists no commits")
	})
}

func TestRefusedSecretIsNamedButNotShown(t *testing.T) {
	_, err := connect(t, GitHub, "https://github.com/acme/app", "expired", mockHosts()).Repository(t.Context())
	wantError(t, err, "api.github.com refused the secret git-token")
	wantError(t, err, "Bearer [redacted]")
}

func TestAddressOfTheAPI(t *testing.T) {
	for _, c := range []struct{ kind, clone, want string }{
		{GitHub, "https://acme.ghe.com/a/b.git", "https://api.acme.ghe.com/repos/a/b"},
		{GitHub, "https://git.test:8443/a/b", "https://git.test:8443/api/v3/repos/a/b"},
		{Gitea, "https://git.test/code/a/b.git", "https://git.test/code/api/v1/repos/a/b"},
	} {
		wantEqual(t, connect(t, c.kind, c.clone, "good", nil).api, c.want, nil)
	}
	for _, path := range []string{"/a", "/a/b/c", "/a/.."} {
		_, err := New(GitHub, &url.URL{Scheme: "https", Host: "github.com", Path: path}, nil, "", nil)
		wantError(t, err, "is not the URL of a repository")
	}
}

func TestLabelCoversOnlyWhatItsWriterSaw(t *testing.T) {
	h := mockHosts()
	c := connect(t, GitHub, "https://github.com/acme/app", "good", h)
	const issue, events = "GET" + hub + "/issues/1", "GET" + hub + "/issues/1/events"
	h.answers[issue] = strings.Replace(h.answers[issue], "Fix it", `Fix<!-- a\nb --> it\u200b\n> 1. [//]: # (c)\n<!-- d`, 1)
	got, err := c.Issue(t.Context(), new(Repository), 1)
	if err != nil {
		t.Fatal(err)
	}
	wantEqual(t, strings.ReplaceAll(got.Posts[0].Text, "[hidden text removed]", "_"), "Fix_ it_\n> 1. _\n_", nil)

	h.answers[events] = strings.Replace(h.answers[events], "]", `, {"event": "unlabeled"}]`, 1)
	_, err = c.Issue(t.Context(), new(Repository), 1)
	wantError(t, err, "has no write access")
}

// Issue 2 was updated after its label.
func TestOnlyAnEditOutdatesALabelOnGitHub(t *testing.T) {
	const created, late = `"createdAt": "2027-01-01T00:00:00Z"`, `"2027-01-02T10:00:01Z"`
	const unedited = `{"data": {"node": {` + created + `, "lastEditedAt": null}}`
	for name, c := range map[string]struct {
		answer, event string
		accepted      bool
	}{
		"comment":      {answer: unedited + `}`, accepted: true},
		"earlier edit": {answer: `{"data": {"node": {` + created + `, "lastEditedAt": "2027-01-02T09:00:00Z"}}}`, accepted: true},
		"later edit":   {answer: `{"data": {"node": {` + created + `, "lastEditedAt": ` + late + `}}}`},
		"new title":    {answer: unedited + `}`, event: `, {"event": "renamed", "created_at": ` + late + `}`},
		"failed field": {answer: unedited + `, "errors": [{"type": "FORBIDDEN"}]}`},
		"no issue":     {answer: `{"data": {"node": {}}}`},
	} {
		h := mockHosts()
		const events = "GET" + hub + "/issues/2/events"
		h.answers[events] = strings.Replace(h.answers[events], "]", c.event+"]", 1)
		h.answers["POST api.github.com/graphql"] = c.answer
		if _, err := connect(t, GitHub, "https://github.com/acme/app", "good", h).Issue(t.Context(), new(Repository), 2); (err == nil) != c.accepted {
			t.Errorf("%s: got the error %v, want accepted = %t", name, err, c.accepted)
		}
	}
}

func TestEmptyRepositoryHasNoDefaultBranch(t *testing.T) {
	for answer, want := range map[string]string{`"empty": true`: "", `"empty_repo": true`: "", `"empty": false`: "main"} {
		h := &mockHost{answers: map[string]string{"GET" + lab: `{"default_branch": "main", ` + answer + `}`}}
		got, err := connect(t, GitLab, "https://gitlab.test/acme/web/app", "good", h).Repository(t.Context())
		wantEqual(t, got.DefaultBranch, want, err)
	}
}
