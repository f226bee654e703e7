package spec

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/creto-systems/creto/internal/access/workload"
	"github.com/creto-systems/creto/internal/agents"
)

// Workload is a team's agent for CI jobs, which get its tokens with their platform's JWT.
type Workload struct {
	Name    string            `yaml:"name"`
	Owner   string            `yaml:"owner"`  // a person's name or ID
	Issuer  string            `yaml:"issuer"` // Load sets the default
	Subject string            `yaml:"subject"`
	Claims  map[string]string `yaml:"claims"`
}

// Selector returns what a job's JWT must have.
func (w Workload) Selector(audience string) workload.Selector {
	s := workload.Selector{Issuer: w.Issuer, Audience: audience, Subject: w.Subject}
	for _, name := range slices.Sorted(maps.Keys(w.Claims)) {
		s.Claims = append(s.Claims, workload.Claim{Name: name, Value: w.Claims[name]})
	}
	return s
}

// WorkloadIssuers returns the issuers of the teams' workloads, each once and in the file's order.
func (f *File) WorkloadIssuers() (issuers []string) {
	for _, team := range f.Teams {
		for _, w := range team.Workloads {
			if !slices.Contains(issuers, w.Issuer) {
				issuers = append(issuers, w.Issuer)
			}
		}
	}
	return issuers
}

func (f *File) validateWorkloads() error {
	var errs []error
	taken := map[string]bool{}
	for i, team := range f.Teams {
		for j := range team.Workloads {
			w, key := &team.Workloads[j], fmt.Sprintf("teams[%d].workloads[%d]", i, j)
			w.Issuer = cmp.Or(w.Issuer, workload.GitHubIssuer)
			selector := w.Selector(f.URL)
			err := cmp.Or(agents.CheckName(w.Name), selector.Review())
			errs = append(errs, f.Require(err == nil, key, "%v", err),
				f.Require(!taken[w.Name], key+".name", "give each workload a different name"),
				f.Require(w.Owner != "", key+".owner", "name the person who is responsible for this agent"))
			taken[w.Name] = true
			if selector.Warning() != "" {
				warning := f.ErrorAt(key, "anyone who opens a pull request could start a matching job; add a claim such as event_name: push")
				f.Warnings = append(f.Warnings, warning.Error())
			}
		}
	}
	return errors.Join(errs...)
}
