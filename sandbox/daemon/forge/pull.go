package forge

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
)

// A PullRequest is a pull request, or a merge request of GitLab.
type PullRequest struct {
	item
	Head, Base struct {
		Ref  string
		Repo struct{ ID int64 }
	}
	SourceBranch  string `json:"source_branch"`
	TargetBranch  string `json:"target_branch"`
	SourceProject int64  `json:"source_project_id"`
	TargetProject int64  `json:"target_project_id"`
}

// URL returns its page.
func (p *PullRequest) URL() string { return p.url() }

// Describe returns its number, and the branch into which it would be merged.
func (p *PullRequest) Describe() (number int64, base string) {
	return p.number(), cmp.Or(p.Base.Ref, p.TargetBranch)
}

func (c *Client) pulls() string {
	if c.kind == GitLab {
		return "/merge_requests"
	}
	return "/pulls"
}

// Branch returns the branch that it would merge.
func (p *PullRequest) Branch() string { return cmp.Or(p.Head.Ref, p.SourceBranch) }

// isFromFork reports whether its branch is in another repository, where it can have any name.
func (p *PullRequest) isFromFork() bool {
	return p.Head.Repo != p.Base.Repo || p.SourceProject != p.TargetProject
}

var closes = regexp.MustCompile(`^Closes #(\d{1,9})\s`)

// Issue returns the issue that its description starts with, as a run writes it, or 0.
func (p *PullRequest) Issue() (number int64) {
	if parts := closes.FindStringSubmatch(p.text() + "\n"); parts != nil {
		number, _ = strconv.ParseInt(parts[1], 10, 64) // at most nine digits
	}
	return number
}

// PullRequest returns an open pull request whose branch is in the repository.
func (c *Client) PullRequest(ctx context.Context, number int64) (*PullRequest, error) {
	p := new(PullRequest)
	switch err := c.get(ctx, fmt.Sprintf("%s/%d", c.pulls(), number), p); {
	case isNotFound(err):
		return nil, fmt.Errorf("%s has no pull request %d that secret %s can read", c.web, number, c.secret)
	case err != nil:
		return nil, err
	case !strings.HasPrefix(p.State, "open"):
		return nil, fmt.Errorf("pull request %d is merged or closed", number)
	case p.isFromFork():
		return nil, fmt.Errorf("pull request %d comes from a fork, and a run pushes only to --repo", number)
	}
	return p, nil
}

// PullRequestsOf returns those of the 50 newest open pull requests that close an issue.
func (c *Client) PullRequestsOf(ctx context.Context, issue int64) (found []*PullRequest, _ error) {
	state := "open"
	if c.kind == GitLab {
		state = "opened"
	}
	err := c.get(ctx, c.pulls()+"?per_page=50&limit=50&state="+state, &found)
	return slices.DeleteFunc(found, func(p *PullRequest) bool { return p == nil || p.isFromFork() || p.Issue() != issue }), err
}

// FindPullRequest returns the open pull request of a branch, or nil. It ignores those from forks.
func (c *Client) FindPullRequest(ctx context.Context, branch string) (*PullRequest, error) {
	owner, _, _ := strings.Cut(c.name, "/")
	query := url.Values{"state": {"open"}, "head": {owner + ":" + branch}} // Gitea ignores head
	if c.kind == GitLab {
		query = url.Values{"state": {"opened"}, "source_branch": {branch}}
	}
	open, err := list[*PullRequest](ctx, c, c.pulls(), query)
	for _, p := range open {
		if p != nil && p.Branch() == branch && !p.isFromFork() {
			return p, nil
		}
	}
	return nil, err
}

// OpenDraft opens a draft pull request. GitLab runs a line of text that starts with a slash as a command.
func (c *Client) OpenDraft(ctx context.Context, head, base, title, text string) (*PullRequest, error) {
	fields := map[string]any{"head": head, "base": base, "title": title, "body": text, "draft": true}
	switch c.kind {
	case Gitea:
		fields = map[string]any{"head": head, "base": base, "title": "WIP: " + title, "body": text}
	case GitLab:
		fields = map[string]any{"source_branch": head, "target_branch": base, "title": "Draft: " + title, "description": text}
	}
	p, sent := new(PullRequest), false
	err := retry(ctx, func() error {
		if sent { // the host can have opened it, and failed afterwards
			found, err := c.FindPullRequest(ctx, head)
			if found != nil {
				p = found
			}
			if found != nil || err != nil {
				return err
			}
		}
		sent = true
		return c.sendOnce(ctx, http.MethodPost, c.api+c.pulls(), fields, p)
	})
	return p, err
}

// Comment adds a comment to a pull request, or to an issue. After an outage it can appear twice.
func (c *Client) Comment(ctx context.Context, number int64, onIssue bool, text string) error {
	route, fields := fmt.Sprintf("/issues/%d/comments", number), map[string]any{"body": text}
	switch {
	case c.kind == GitLab && onIssue:
		route = fmt.Sprintf("/issues/%d/notes", number)
	case c.kind == GitLab:
		route = fmt.Sprintf("/merge_requests/%d/notes", number)
	case c.kind == Gitea && !onIssue: // a review needs no scope for issues
		route, fields["event"] = fmt.Sprintf("/pulls/%d/reviews", number), "COMMENT"
	}
	return c.call(ctx, http.MethodPost, route, fields, new(item))
}

// Append adds text to the description that a pull request had when it was read.
func (c *Client) Append(ctx context.Context, p *PullRequest, text string) error {
	method, field := http.MethodPatch, "body"
	if c.kind == GitLab {
		method, field = http.MethodPut, "description"
	}
	return c.call(ctx, method, fmt.Sprintf("%s/%d", c.pulls(), p.number()), map[string]any{field: p.text() + "\n\n" + text}, new(PullRequest))
}

// Commits counts the commits that head has and base lacks, and returns the subjects that the host
// lists. Both are commit IDs or branches.
func (c *Client) Commits(ctx context.Context, base, head string) (count int, subjects []string, _ error) {
	var comparison struct {
		Total   *int `json:"total_commits"`
		Commits *[]struct {
			Message string // GitLab's
			Commit  struct{ Message string }
		}
	}
	route := "/compare/" + escapeRef(base) + "..." + escapeRef(head)
	if c.kind == GitLab {
		route = "/repository/compare?" + url.Values{"from": {base}, "to": {head}, "straight": {"true"}}.Encode()
	}
	if err := c.get(ctx, route, &comparison); err != nil {
		return 0, nil, err
	}
	if comparison.Commits == nil { // an answer that is not understood must not read as no commits
		return 0, nil, fmt.Errorf("GET %s: the answer lists no commits", route)
	}
	for _, commit := range *comparison.Commits {
		subject, _, _ := strings.Cut(cmp.Or(commit.Commit.Message, commit.Message), "\n")
		subjects = append(subjects, subject)
	}
	return *cmp.Or(comparison.Total, new(len(subjects))), subjects, nil
}

// DiffURL returns the page that shows every difference between two commits, also what head has lost.
func (c *Client) DiffURL(base, head string) string {
	if c.kind == GitLab {
		return c.web + "/-/compare/" + escapeRef(base) + "..." + head + "?straight=true"
	}
	return c.web + "/compare/" + escapeRef(base) + ".." + head
}
