package workload

import (
	"errors"
	"slices"
	"strings"
)

// GitHubIssuer signs the JWTs of every repository on github.com, for any audience that a job asks for.
const GitHubIssuer = "https://token.actions.githubusercontent.com"

// Review returns an error if a selector is invalid, or if it is known to match other people's
// workloads. Apply checks only the former, because issuers change.
func (s *Selector) Review() error {
	if err := s.check(); err != nil {
		return err
	}
	namesOwner := func(c Claim) bool {
		return slices.Contains([]string{"sub", "repository", "repository_id", "repository_owner", "repository_owner_id", "workflow_ref", "enterprise_id"}, c.Name)
	}
	if s.Issuer == GitHubIssuer && !slices.ContainsFunc(s.combinations()[0], namesOwner) {
		return errors.New("any repository on GitHub could match these claims; add a subject, or the claim repository_id or repository_owner_id")
	}
	if s.Issuer == GitHubIssuer && slices.ContainsFunc(s.combinations(), admitsAnyEvent) {
		return errors.New("anyone who opens a pull request or comments could start a matching job; add a claim such as event_name=push")
	}
	return nil
}

// admitsAnyEvent reports whether claims match pull_request_target and comments without naming them.
// GitHub runs those on the default branch.
func admitsAnyEvent(claims []Claim) bool {
	return !slices.ContainsFunc(claims, func(c Claim) bool {
		return c.Name == "event_name" ||
			c.Name == "ref" && strings.HasPrefix(c.Value, "refs/tags/") ||
			c.Name == "sub" && strings.Contains(c.Value, ":ref:refs/tags/")
	})
}
