//go:build unix

package console

import (
	"strings"
	"testing"
)

// startStrictTenant starts three servers with a strict tenant. The CLI signs as its authority, and
// the human maria is a tenant admin without a signing key.
func startStrictTenant(t *testing.T) *firstPath {
	p := startFirstPath(t)
	p.vars = map[string]string{
		"CRETO_ADDR": strings.Join(p.Addrs(), ","), "CRETO_CA": p.Init.AdminSVID.Bundle, "CRETO_KEY_DIR": p.path("keys"),
		"CRETO_API_URL": "http://" + strings.Join(p.api, ",http://"), "CRETO_CONSOLE_URL": p.url + "/console/", "CRETO_TIMEOUT": "2m",
	}
	// With strict time, a busy machine can refuse calls.
	p.vars["CRETO_TENANT"] = p.creto(t, p.asAdmin("tenant", "create", "--strict-time=false", "--dir", p.dir, "--plain", "-q")...)
	p.vars["CRETO_TOKEN_FILE"], p.vars["CRETO_AUTHORITY"] = p.path("read-token"), p.path("authority.key")
	p.creto(t, "approver", "invite", "maria")
	p.creto(t, "role", "set", "maria", "tenant-admin")
	return p
}
