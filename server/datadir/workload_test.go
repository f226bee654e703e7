package datadir

import (
	"fmt"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
)

func TestWorkloadIssuers(t *testing.T) {
	const url = "https://issuer.example"
	tenant := nhi.ID{1}
	for want, issuers := range map[string][]WorkloadIssuerConfig{
		"[]":                 {{Tenant: tenant, Issuer: url}, {Tenant: nhi.ID{2}, Issuer: url}, {Tenant: tenant, Issuer: "cluster", JWKSFile: "keys"}},
		"[0].tenant":         {{Issuer: url}},
		"issuer is missing":  {{Tenant: tenant}},
		"listed twice":       {{Tenant: tenant, Issuer: url}, {Tenant: tenant, Issuer: url}},
		"must not include":   {{Tenant: tenant, Issuer: url + "/.well-known/openid-configuration"}},
		"otherwise set":      {{Tenant: tenant, Issuer: "http://issuer.example"}},
		"jwks_url must be":   {{Tenant: tenant, Issuer: url, JWKSURL: "http://issuer.example/keys"}},
		"cannot be combined": {{Tenant: tenant, Issuer: url, JWKSURL: url, JWKSFile: "keys"}},
	} {
		if got := fmt.Sprint(checkWorkloadIssuers(issuers)); !strings.Contains(got, want) {
			t.Errorf("got %s, want %q", got, want)
		}
	}
}
