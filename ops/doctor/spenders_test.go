package doctor

import (
	"strings"
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestChargesAnyAccount(t *testing.T) {
	for _, c := range []struct {
		strict               bool
		status, suite, roles string
		want                 bool
	}{
		{true, "active", "suite", "agent approver", true},
		{true, "active", "suite", "approver", false},
		{false, "active", "suite", "", true},
		{false, "active", "suite", "member", false},
		{false, "active", "suite", "member developer", true},
		{false, "active", "suite", "billing", false},
		{false, "active", "suite", "tenant-admin", false},
		{false, "suspended", "suite", "developer", false},
		{false, "active", "", "developer", false},
	} {
		person := &cretov1.Identity{Status: c.status, Suite: c.suite, Roles: strings.Fields(c.roles)}
		if got := chargesAnyAccount(&cretov1.GetTenantResponse{Strict: c.strict}, person); got != c.want {
			t.Errorf("%+v: got %t, want %t", c, got, c.want)
		}
	}
}
