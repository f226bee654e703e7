package approvers

import (
	"context"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi/authz/roles"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// emptyTenant answers like a tenant without people.
type emptyTenant struct{ grpc.ClientConnInterface }

func (emptyTenant) Invoke(_ context.Context, _ string, _, reply any, _ ...grpc.CallOption) error {
	switch r := reply.(type) {
	case *cretov1.ListApproversResponse:
		r.ConsoleUrl = "https://creto.example.org/console/"
	case *cretov1.GetTenantResponse:
		r.ActiveLevel = level.Access
	}
	return nil
}

func TestAddSetsRolesBeforeItInvites(t *testing.T) {
	var plan change.Plan
	person := Newcomer{Name: "José 山田", Change: Change{Email: new("jose@example.org")}, Roles: []roles.Role{roles.Member}}
	if _, err := (Editor{Conn: emptyTenant{}, To: &plan}).Add(t.Context(), person, DefaultTTL); err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, e := range plan.Events {
		got = append(got, e.Kind)
	}
	if want := []string{"identity.register", "admin.role.set", "approver.set", "approver.invite"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAddChecksBeforeItSubmits(t *testing.T) {
	for want, person := range map[string]Newcomer{
		"printable text":         {Name: "ada\n"},
		"mixes scripts":          {Name: "\u0430da"},
		"form of an ID":          {Name: strings.Repeat("a", 26)},
		"not an e-mail address":  {Name: "ada", Change: Change{Email: new("ada")}},
		"not a role of a tenant": {Name: "ada", Roles: []roles.Role{roles.Operator}},
		"cannot hold 8 roles": {Name: "ada", Roles: []roles.Role{
			roles.Security, roles.TenantAdmin, roles.Billing, roles.Developer, roles.Approver, roles.Auditor, roles.Agent, roles.Member,
		}},
	} {
		var plan change.Plan
		_, err := Editor{Conn: emptyTenant{}, To: &plan}.Add(t.Context(), person, DefaultTTL)
		if err == nil || !strings.Contains(err.Error(), want) || len(plan.Events) > 0 {
			t.Errorf("got %v and %d events, want %q and none", err, len(plan.Events), want)
		}
	}
}
