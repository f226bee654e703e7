package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Spenders are the people whose key can charge any account, other than tenant admins and billing staff.
type Spenders struct {
	Tenant *cretov1.GetTenantResponse
	People []names.Entry
	Err    error // why they could not be listed
}

// SurveySpenders reads a tenant's settings and the roles of its people.
func SurveySpenders(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) (s Spenders) {
	client := cretov1.NewIdentityServiceClient(conn)
	if s.Tenant, s.Err = client.GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: tenant[:]}); s.Err != nil {
		return s
	}
	req := &cretov1.ListIdentitiesRequest{Tenant: tenant[:], Type: registry.Human.String(), PageSize: 1000}
	for more := true; more; more = req.GetCursor() != "" {
		page, err := client.ListIdentities(ctx, req)
		for _, person := range page.GetIdentities() {
			if chargesAnyAccount(s.Tenant, person) {
				s.People = append(s.People, names.Entry{ID: names.ToID(person.GetId()), Index: person.GetRegisteredIndex()})
			}
		}
		req.Cursor, s.Err = page.GetNextCursor(), err
	}
	_, _ = names.Fill(ctx, conn, tenant, names.Identity, s.People[:min(len(s.People), maxNamed)]) // the finding falls back to IDs
	return s
}

// chargesAnyAccount follows [ledger.LeastPrivilege]: unless roles limit a person, a key is enough.
func chargesAnyAccount(t *cretov1.GetTenantResponse, person *cretov1.Identity) bool {
	has := func(set roles.Set) bool {
		return slices.ContainsFunc(set.Roles(), func(r roles.Role) bool { return slices.Contains(person.GetRoles(), r.String()) })
	}
	if person.GetStatus() != registry.Active.String() || person.GetSuite() == "" || has(roles.SetOf(roles.TenantAdmin, roles.Billing)) {
		return false
	}
	limited := t.GetStrict() || has(ledger.NarrowRoles) || person.GetUnconfirmed()
	return !limited || has(ledger.WorkRight().Roles)
}

// CheckSpenders names the people who can charge any account. That is a warning only in a tenant that
// has made member the default. In any other it is the documented default, and must not fail --strict.
func (r *Report) CheckSpenders(s Spenders) {
	var labels []string
	for _, e := range s.People[:min(len(s.People), maxNamed)] {
		labels = append(labels, fmt.Sprintf("%.64q", cmp.Or(e.Name, e.ID.String())))
	}
	found := "these people can charge any account whose ID they know, unless a policy forbids it: " + strings.Join(labels, ", ")
	if more := len(s.People) - len(labels); more > 0 {
		found += fmt.Sprintf(" and %d more", more)
	}
	const setRole = "run `creto role set NAME member`"
	switch c := r.check("roles", "", Node{}); {
	case s.Err != nil:
		c.notChecked("cannot list the tenant's people", s.Err)
	case len(s.People) == 0:
		c.ok("only people with the tenant-admin or billing role can charge any account")
	case s.Tenant.GetMemberDefault():
		c.warn(setRole, "%s", found)
	default:
		c.ok("%s; to limit them, run `creto tenant set --member-default`", found)
	}
}
