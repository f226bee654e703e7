package doctor

import (
	"errors"
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi/authz"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestCheckPublishing(t *testing.T) {
	with := func(effect string) authz.Bundle {
		return authz.Bundle{Hard: []byte(authz.DefaultHard + `@id("x") ` + effect + ` (principal, action == Action::"policy.publish", resource);`)}
	}
	for _, c := range []struct {
		policy authz.Bundle
		strict bool
		err    error
		want   Level
		fix    string
	}{
		{authz.DefaultBundle(), false, nil, Warning, "creto tenant set --strict"},
		{with("forbid"), false, nil, OK, ""},
		{authz.DefaultBundle(), true, nil, OK, ""},
		{with("permit"), true, nil, Warning, "limit the permit"},
		{authz.DefaultBundle(), false, errors.New("denied"), OK, ""},
	} {
		r := new(Report)
		r.CheckPublishing(&Publishing{Tenant: &cretov1.GetTenantResponse{Strict: c.strict}, Policy: c.policy, Err: c.err})
		if len(r.Findings) != 1 || r.Findings[0].Level != c.want || !strings.Contains(r.Findings[0].Fix, c.fix) {
			t.Errorf("strict %t with %q: got %+v, want %s and %q", c.strict, c.policy.Hard, r.Findings, c.want, c.fix)
		}
	}
}
