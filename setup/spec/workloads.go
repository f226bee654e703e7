package spec

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/creto-systems/creto/access/agents"
	"github.com/creto-systems/creto/access/workload"
	"github.com/creto-systems/creto/server/datadir"
)

// Workload is a team's agent for a service or for CI jobs, which get its tokens with their platform's JWT.
type Workload struct {
	Name    string               `yaml:"name"`
	Owner   string               `yaml:"owner"`  // a person's name or ID
	Issuer  string               `yaml:"issuer"` // Load sets the default
	Subject string               `yaml:"subject"`
	Claims  map[string]yaml.Node `yaml:"claims"` // each a value, or a list of values

	Scope     []string `yaml:"scope"` // actions in addition to the team's
	Limits    `yaml:",inline"`
	Customers *Customers `yaml:"customers"`

	Starter      string            `yaml:"starter"` // StarterRequired, StarterOptional, or empty for the default
	StarterClaim string            `yaml:"starter_claim"`
	Starters     map[string]string `yaml:"starters"` // a person's name or ID, by CI user
}

// Values of Workload.Starter.
const (
	StarterRequired = "required"
	StarterOptional = "optional"
)

// StarterClaims returns the value of workload.StartersBody.Claims. If the file requires a starter, a
// JWT without the usual claims has an unidentified one, instead of none.
func (w Workload) StarterClaims() []string {
	switch {
	case w.StarterClaim != "":
		return []string{w.StarterClaim}
	case w.Starter == StarterRequired:
		return workload.UserClaims
	}
	return nil
}

func (f *File) validateStarters(key string, w *Workload) error {
	_, invalid := (&workload.StartersBody{Name: "any", Claims: w.StarterClaims()}).Encode()
	valid := slices.Contains([]string{"", StarterRequired, StarterOptional}, w.Starter) && !f.doc.IsEmpty(key+".starter")
	errs := []error{
		f.Require(valid, key+".starter", "write required or optional"),
		f.Require(invalid == nil, key+".starter_claim", "%v", invalid),
		f.Require(len(w.Starters) <= workload.MaxMappedUsers, key+".starters", "map at most %d CI users", workload.MaxMappedUsers),
	}
	for _, user := range slices.Sorted(maps.Keys(w.Starters)) {
		if user == "" || len(user) > maxCIUser || w.Starters[user] == "" {
			errs = append(errs, f.ErrorAt(key+".starters", "give the CI user %.100q at most %d bytes, and a person's name or ID", user, maxCIUser))
			break
		}
	}
	return errors.Join(errs...)
}

// maxCIUser keeps the largest map within one addendum.
const maxCIUser = 100

// Selector returns what a job's JWT must have.
func (w Workload) Selector(audience string) workload.Selector {
	s := workload.Selector{Issuer: w.Issuer, Audience: audience, Subject: w.Subject}
	for _, name := range slices.Sorted(maps.Keys(w.Claims)) {
		for _, value := range claimValues(w.Claims[name]) {
			s.Claims = append(s.Claims, workload.Claim{Name: name, Value: value})
		}
	}
	return s
}

// claimValues returns a claim's values, sorted and each once. An empty list, or an item that is not
// text, gives an empty value, which no binding can have. Dropping the claim would admit more jobs.
func claimValues(claim yaml.Node) (values []string) {
	var items []yaml.Node
	if claim.Decode(&items) != nil || len(items) == 0 {
		items = []yaml.Node{claim}
	}
	for _, item := range items {
		var value string
		if item.Decode(&value) != nil {
			value = ""
		}
		values = append(values, value)
	}
	slices.Sort(values)
	return slices.Compact(values)
}

func (f *File) validateClaims(key string, w *Workload) error {
	for _, name := range slices.Sorted(maps.Keys(w.Claims)) {
		if slices.Contains(claimValues(w.Claims[name]), "") {
			return f.ErrorAt(key+".claims."+name, "write a value, or a list of values such as [issues, issue_comment]")
		}
	}
	return nil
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
			configured := slices.ContainsFunc(f.Node.WorkloadIssuers, func(c datadir.WorkloadIssuerConfig) bool { return c.Issuer == w.Issuer })
			issuer, badIssuer := url.Parse(w.Issuer)
			invalid := cmp.Or(f.validateClaims(key, w), f.Require(err == nil, key, "%v", err))
			errs = append(errs, invalid, f.validateStarters(key, w), f.validateRights(key, &team, w),
				f.Require(configured || badIssuer == nil && issuer.Host != "", key+".issuer", "write the issuer's URL, or give its keys in node.workload_issuers"),
				f.Require(!taken[w.Name], key+".name", "give each workload a different name"),
				f.Require(w.Owner != "", key+".owner", "name the person who is responsible for this agent"))
			taken[w.Name] = true
		}
	}
	return errors.Join(errs...)
}
