package doctor

import (
	"strings"
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestIdentityProviderFindings(t *testing.T) {
	for _, c := range []struct {
		provider *cretov1.IdentityProviderStatus
		level    Level
		message  string
	}{
		{&cretov1.IdentityProviderStatus{RefusedPeople: 2}, OK, "answers"},
		{&cretov1.IdentityProviderStatus{RefusedPeople: 3}, Warning, "refused at least 3 people"},
		{&cretov1.IdentityProviderStatus{Error: "invalid_client", ClientRejected: true}, Failure, "client secret"},
	} {
		var r Report
		r.checkIdentityProviders([]Node{
			{Status: &cretov1.StatusResponse{IdentityProviders: []*cretov1.IdentityProviderStatus{{}}}},
			{Status: &cretov1.StatusResponse{IdentityProviders: []*cretov1.IdentityProviderStatus{c.provider}}},
		})
		if len(r.Findings) != 1 || r.Findings[0].Level != c.level || !strings.Contains(r.Findings[0].Message, c.message) {
			t.Errorf("%v: got %+v, want %v with %q", c.provider, r.Findings, c.level, c.message)
		}
	}
}
