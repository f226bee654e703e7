package oauth

import (
	"testing"

	"github.com/creto-systems/creto/nhi/authz/roles"
)

func TestRoleNeedsASignInAndCannotRefresh(t *testing.T) {
	f := newFixture(t)
	if r := f.want(f.redeem(f.code(), "role", "finance"), 200, "", ""); r.RefreshToken != "" {
		t.Error("a login with a role got a refresh token")
	}
	if got := f.signIns[0].Role; got != roles.Finance {
		t.Errorf("got the role %s, want finance", got)
	}
	f.want(f.redeem(f.code(), "role", "developer"), 400, "invalid_request", "cannot have the role")
	f.want(f.redeem(f.code(), "role", "auditor", "client_id", mcpClientID), 400, "invalid_request", "needs a new sign-in")

	token := f.want(f.redeem(f.code()), 200, "", "").RefreshToken
	f.want(f.post("token", "grant_type", "refresh_token", "refresh_token", token, "role", "auditor"), 400, "invalid_request", "needs a new sign-in")
	f.want(f.renew(token), 200, "", "")
	if p := f.signIns[len(f.signIns)-1]; p.Role != 0 || p.RoleRefresh || p.Agent != agent {
		t.Errorf("got %+v, want a refresh for the agent", p)
	}
}
