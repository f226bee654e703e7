package console

import (
	"net/http"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/workload"
)

// workloadSelector parses the workload's identity in the form of a new agent. It returns nil for an
// agent with an API key.
func workloadSelector(r *request, trusted []string, audience string) (*workload.Selector, error) {
	s := &workload.Selector{Issuer: r.PostForm.Get("issuer"), Audience: audience, Subject: strings.TrimSpace(r.PostForm.Get("subject"))}
	for line := range strings.Lines(r.PostForm.Get("claims")) {
		name, value, ok := strings.Cut(strings.TrimSpace(line), "=")
		if !ok && name != "" {
			return nil, failure(http.StatusBadRequest, "Write each claim on its own line, as NAME=VALUE.")
		}
		if ok {
			s.Claims = append(s.Claims, workload.Claim{Name: strings.TrimSpace(name), Value: strings.TrimSpace(value)})
		}
	}
	slices.SortFunc(s.Claims, func(a, b workload.Claim) int { return strings.Compare(a.Name, b.Name) })
	if err := s.CheckNoList(); err != nil {
		return nil, asInputError(err)
	}
	switch {
	case s.Issuer == "" && s.Subject == "" && len(s.Claims) == 0:
		return nil, nil
	case !slices.Contains(trusted, s.Issuer):
		return nil, failure(http.StatusBadRequest, "Choose the workload's issuer, or clear its subject and claims to get an API key.")
	}
	return s, asInputError(s.Review())
}
