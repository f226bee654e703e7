package forge

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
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

// DefaultBranch returns the name of the repository's default branch, or "" if GitLab or Gitea says
// that the repository has no commits.
func (c *Client) DefaultBranch(ctx context.Context) (string, error) {
	var repository struct {
		Name      string `json:"default_branch"`
		Empty     bool
		EmptyRepo bool `json:"empty_repo"`
	}
	if err := c.get(ctx, "", &repository); isNotFound(err) {
		return "", fmt.Errorf("%w; check api in secret %s", err, c.secret)
	} else if err != nil || repository.Empty || repository.EmptyRepo {
		return "", err
	}
	return repository.Name, nil
}

// FindPullRequest returns the open pull request of a branch, or nil. It ignores those from forks,
// whose branches can have any name.
func (c *Client) FindPullRequest(ctx context.Context, branch string) (*PullRequest, error) {
	owner, _, _ := strings.Cut(c.name, "/")
	query := url.Values{"state": {"open"}, "head": {owner + ":" + branch}} // Gitea ignores head
	if c.kind == GitLab {
		query = url.Values{"state": {"opened"}, "source_branch": {branch}}
	}
	open, err := list[*PullRequest](ctx, c, c.pulls(), query)
	for _, p := range open {
		if p != nil && cmp.Or(p.Head.Ref, p.SourceBranch) == branch && p.Head.Repo == p.Base.Repo && p.SourceProject == p.TargetProject {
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
	p := new(PullRequest)
	return p, c.call(ctx, http.MethodPost, c.pulls(), fields, p)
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

func escapeRef(name string) string { return (&url.URL{Path: name}).EscapedPath() }
