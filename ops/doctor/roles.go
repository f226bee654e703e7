package doctor

import (
	"context"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// SurveySettings reads a tenant's settings.
func SurveySettings(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) (*cretov1.GetTenantResponse, error) {
	return cretov1.NewIdentityServiceClient(conn).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: tenant[:]})
}

// CheckRoles warns about a tenant that an earlier release created without today's default roles.
func (r *Report) CheckRoles(t *cretov1.GetTenantResponse, err error) {
	const fix = "grant the roles that people and services need with `creto role set`, then run `creto tenant set --strict`"
	switch c := r.check("roles", "", Node{}); {
	case err != nil:
		c.notChecked("cannot read the tenant's settings", err)
	case !t.GetStrict():
		c.warn(fix, "the tenant is not strict: unless its policy forbids it, a person with a signing key can replace the policy and charge any account")
	case !t.GetMemberDefault():
		c.warn(fix, "member is not the default role: unless the policy forbids it, a person with a signing key can charge any account")
	default:
		c.ok("the tenant is strict, and member is the default role of people")
	}
}
