package workload

import "testing"

func TestGitHubBindingNamesItsEvents(t *testing.T) {
	repository, branch := Claim{"repository_id", "1"}, Claim{"ref", "refs/heads/main"}
	for _, c := range []struct {
		selector Selector
		want     bool
	}{
		{Selector{Issuer: GitHubIssuer, Claims: []Claim{branch, repository}}, true},
		{Selector{Issuer: GitHubIssuer, Subject: "repo:acme/app:environment:prod"}, true},
		{Selector{Issuer: GitHubIssuer, Claims: []Claim{{"event_name", "pull_request_target"}, repository}}, false},
		{Selector{Issuer: GitHubIssuer, Claims: []Claim{{"event_name", "push"}, branch, repository}}, false},
		{Selector{Issuer: GitHubIssuer, Claims: []Claim{{"event_name", "issue_comment"}, {"event_name", "issues"}, repository}}, false},
		{Selector{Issuer: GitHubIssuer, Claims: []Claim{{"event_name", "issues"}, {"event_name", "pull_request_target"}, repository}}, false},
		{Selector{Issuer: GitHubIssuer, Claims: []Claim{branch, {"ref", "refs/tags/v1"}, repository}}, true},
		{Selector{Issuer: GitHubIssuer, Claims: []Claim{{"ref", "refs/tags/v1"}, repository}}, false},
		{Selector{Issuer: GitHubIssuer, Subject: "repo:acme/app:ref:refs/tags/v1"}, false},
		{Selector{Issuer: "https://gitlab.com", Claims: []Claim{branch}}, false},
	} {
		c.selector.Audience = "creto"
		if got := c.selector.Review(); (got != nil) != c.want {
			t.Errorf("%+v: got %v, want a refusal: %t", c.selector, got, c.want)
		}
	}
}
