package doctor

import (
	"errors"
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestCheckRolesPassesOnlyAStrictTenantOfMembers(t *testing.T) {
	for _, c := range []struct {
		strict, member bool
		err            error
		wantOK         bool
	}{
		{strict: true, member: true, wantOK: true},
		{strict: true},
		{member: true},
		{},
		{err: errors.New("unavailable")},
	} {
		var r Report
		r.CheckRoles(&cretov1.GetTenantResponse{Strict: c.strict, MemberDefault: c.member}, c.err)
		if len(r.Findings) != 1 || (r.Count(OK)-r.CountSkipped() == 1) != c.wantOK {
			t.Errorf("%+v: got %+v, want one finding, and ok: %v", c, r.Findings, c.wantOK)
		}
	}
}
