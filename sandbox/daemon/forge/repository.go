package forge

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// A Repository is what a run needs to know about its repository.
type Repository struct {
	// DefaultBranch is empty if GitLab or Gitea says that the repository has no commits.
	DefaultBranch string `json:"default_branch"`
	Private       bool   // GitLab has only Visibility
	Visibility    string
	// On GitLab, "private" limits a part of a public or internal project to its members.
	IssueAccess string `json:"issues_access_level"`
	CodeAccess  string `json:"repository_access_level"`
	Empty       bool
	EmptyRepo   bool `json:"empty_repo"`
	Permissions struct{ Push *bool }
	// ReadOnly is set on Gitea, which refuses a reader only at the end of a push. GitHub's Permissions
	// say nothing about an app's token.
	ReadOnly bool `json:"-"`
}

// IsPrivate reports whether only its members can read it. GitHub also sets Private for an internal
// repository, which the whole enterprise can read. A nil Repository is unknown, and so not private.
func (r *Repository) IsPrivate() bool {
	return r != nil && (r.Visibility == "private" || r.Visibility == "" && r.Private)
}

// hidesIssues reports whether a GitLab project shows its code to people who cannot read its issues.
func (r *Repository) hidesIssues() bool {
	return r.IssueAccess != "enabled" && r.CodeAccess != "private"
}

// Repository reads the repository's settings.
func (c *Client) Repository(ctx context.Context) (*Repository, error) {
	r := new(Repository)
	err := c.get(ctx, "", r)
	if isNotFound(err) {
		return nil, fmt.Errorf("%w; check api in secret %s", err, c.secret)
	}
	if r.Empty || r.EmptyRepo {
		r.DefaultBranch = ""
	}
	r.ReadOnly = c.kind == Gitea && r.Permissions.Push != nil && !*r.Permissions.Push
	if err == nil && c.kind == Gitea && r.IsPrivate() {
		r.Visibility = "" // Private alone decides
		r.Private, err = c.isClosedOnGitea(ctx)
	}
	return r, err
}

// With approvals that outlast a push, the starter could add commits and merge them unseen.
var errStaleApprovals = errors.New("approvals stay valid after new commits; have the git host dismiss them")

// RequiredApprovals returns how many approvals a pull request needs before it is merged into a branch.
// Gitea tells only a repository's admins whether a push dismisses them.
func (c *Client) RequiredApprovals(ctx context.Context, branch string) (int, error) {
	switch c.kind {
	case GitHub:
		return c.approvalsOnGitHub(ctx, branch)
	case GitLab:
		return c.approvalsOnGitLab(ctx, branch)
	}
	var rule struct {
		Approvals int `json:"required_approvals"`
	}
	err := c.get(ctx, "/branches/"+escapeRef(branch), &rule)
	return rule.Approvals, err
}

func (c *Client) approvalsOnGitHub(ctx context.Context, branch string) (most int, _ error) {
	type reviews struct {
		Count int `json:"required_approving_review_count"`
		// A ruleset has the first name, and classic protection the second. require_last_push_approval is
		// no substitute: the token pushes, so the starter can give that approval.
		DismissesOnPush bool `json:"dismiss_stale_reviews_on_push"`
		Dismisses       bool `json:"dismiss_stale_reviews"`
	}
	rules, err := list[struct{ Parameters reviews }](ctx, c, "/rules/branches/"+escapeRef(branch), nil)
	if err != nil && !isHidden(err) { // a free plan has no rulesets in private repositories
		return 0, err
	}
	var dismisses bool // GitHub applies the strictest value of each setting
	for _, rule := range rules {
		most, dismisses = max(most, rule.Parameters.Count), dismisses || rule.Parameters.DismissesOnPush
	}
	if most >= 2 && dismisses {
		return most, nil
	}
	var state struct{ Protected bool }
	var classic reviews
	if err = c.get(ctx, "/branches/"+escapeRef(branch), &state); err == nil && state.Protected {
		if err = c.get(ctx, "/branches/"+escapeRef(branch)+"/protection/required_pull_request_reviews", &classic); isHidden(err) {
			err = errors.New("no ruleset requires two approvals and dismisses stale ones, and the token cannot read classic branch protection")
		}
	}
	switch most = max(most, classic.Count); {
	case err != nil:
		return 0, err
	case most >= 2 && !dismisses && !classic.Dismisses:
		return 0, errStaleApprovals
	}
	return most, nil
}

func (c *Client) approvalsOnGitLab(ctx context.Context, branch string) (most int, _ error) {
	type protected struct{ Name string }
	type rule struct {
		Type         string      `json:"rule_type"`
		Required     int         `json:"approvals_required"`
		Branches     []protected `json:"protected_branches"`
		AllProtected bool        `json:"applies_to_all_protected_branches"`
	}
	rules, err := list[rule](ctx, c, "/approval_rules", nil)
	if isHidden(err) {
		return 0, errors.New("the project has no approval rules that the token can read; GitLab Free cannot require approvals")
	} else if err != nil {
		return 0, err
	}
	for _, r := range rules {
		everywhere := len(r.Branches) == 0 && !r.AllProtected
		applies := everywhere || slices.ContainsFunc(r.Branches, func(p protected) bool { return matchesWildcards(p.Name, branch) })
		if applies && r.Type != "report_approver" { // which applies only after a scan's finding
			most = max(most, r.Required) // one person can satisfy several rules
		}
	}
	if most < 2 {
		return most, nil
	}
	var settings struct {
		Fixed     bool `json:"disable_overriding_approvers_per_merge_request"`
		Dismisses bool `json:"reset_approvals_on_push"`
	}
	if err := c.get(ctx, "/approvals", &settings); err != nil {
		return 0, err
	}
	if !settings.Fixed {
		return 0, errors.New("the project lets people edit the approval rules of a merge request")
	}
	if !settings.Dismisses {
		return 0, errStaleApprovals
	}
	return most, nil
}

// matchesWildcards reports whether a name matches a pattern in which * stands for any text.
func matchesWildcards(pattern, name string) bool {
	matches, _ := regexp.MatchString("^"+strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*")+"$", name)
	return matches
}

func escapeRef(name string) string { return (&url.URL{Path: name}).EscapedPath() }
