package oauth

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/access/accessapi"
)

func TestErrorsNameTheCause(t *testing.T) {
	f := newFixture(t)
	check := func(r *response, code string, texts ...string) {
		t.Helper()
		if q := r.location.Query(); q.Has("error") {
			r.Error, r.Description = q.Get("error"), q.Get("error_description")
		}
		log := strings.ReplaceAll(f.log.String(), `\`, "")
		for _, text := range texts {
			if r.Error != code || !strings.Contains(r.Description, text) || !strings.Contains(log, text) {
				t.Errorf("got %s %q and the log\n%s\nwant %s with %s in both", r.Error, r.Description, log, code, text)
			}
		}
		if strings.Contains(log, "SECRET") {
			t.Errorf("the log has a secret:\n%s", log)
		}
		f.log.Reset()
	}
	const scopes = `scopes sent: "openid profile email offline_access"`

	state := f.authorize().location.Query().Get("state")
	check(f.get("/callback/"+tenant.String()+"?error=invalid_scope&error_description=No+such+scope&state="+state),
		"access_denied", `"invalid_scope": "No such scope"`, scopes)

	f.set(func() { f.claims = object{"sub": "ada"} })
	f.ledgerErr = &accessapi.Refusal{Message: "no groups"}
	check(f.redeem(f.code()), "access_denied", `no groups (groups claim: "groups"`, scopes)

	f.set(func() { f.reject = rejectPosts(400, "not_allowed") })
	check(f.redeem(f.code()), "access_denied", `"not_allowed"`, scopes)
	f.set(func() { f.reject = rejectPosts(400, "invalid_scope") })
	check(f.post("device", "client_id", ClientID), "unauthorized_client", `"invalid_scope"`, scopes)
}
