package datadir

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
)

func checkWorkloadIssuers(issuers []WorkloadIssuerConfig) (errs []error) {
	const secure = "must be an https:// URL; http://host:port is allowed only on loopback"
	for n, i := range issuers {
		bad := func(format string, args ...any) {
			errs = append(errs, fmt.Errorf("workload_issuers[%d].%s", n, fmt.Sprintf(format, args...)))
		}
		if i.Tenant.IsZero() {
			bad("tenant is missing")
		}
		switch {
		case i.Issuer == "":
			bad("issuer is missing")
		case slices.ContainsFunc(issuers[:n], func(o WorkloadIssuerConfig) bool { return o.Tenant == i.Tenant && o.Issuer == i.Issuer }):
			bad("issuer %q is listed twice for this tenant", i.Issuer)
		case strings.Contains(i.Issuer, "/.well-known/"):
			bad("issuer %q must not include /.well-known/openid-configuration", i.Issuer)
		case i.JWKSURL == "" && i.JWKSFile == "" && !isSecureURL(i.Issuer):
			bad("issuer %q %s; otherwise set jwks_url or jwks_file", i.Issuer, secure)
		}
		if i.JWKSURL != "" && !isSecureURL(i.JWKSURL) {
			bad("jwks_url %s", secure) // not quoted, because it may contain a password
		}
		if i.JWKSFile != "" && i.JWKSURL+i.CAFile+i.BearerTokenFile != "" {
			bad("jwks_file cannot be combined with jwks_url, ca_file or bearer_token_file")
		}
	}
	return errs
}

func isSecureURL(text string) bool {
	u, err := url.Parse(text)
	return err == nil && u.Host != "" && u.User == nil && (u.Scheme == "https" || u.Scheme == "http" && isLoopback(u.Host))
}
