package doctor

import (
	"context"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/policy"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Publishing is what decides who can replace a tenant's policy.
type Publishing struct {
	Tenant *cretov1.GetTenantResponse
	Policy authz.Bundle
	Err    error // why the rest could not be read
}

// SurveyPublishing reads a tenant's settings and policy.
func SurveyPublishing(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) *Publishing {
	t, err := cretov1.NewIdentityServiceClient(conn).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: tenant[:]})
	if err != nil {
		return &Publishing{Err: err}
	}
	p, err := cretov1.NewOversightServiceClient(conn).GetPolicy(ctx, &cretov1.GetPolicyRequest{Tenant: tenant[:]})
	bundle := authz.Bundle{Hard: []byte(p.GetHard()), Soft: []byte(p.GetSoft())}
	return &Publishing{Tenant: t, Policy: bundle, Err: err}
}

// CheckPublishing warns if any person with a key can replace the tenant's policy.
func (r *Report) CheckPublishing(p *Publishing) {
	c := r.check("policy", "", Node{})
	if p.Err != nil {
		c.notChecked("cannot read the tenant's policy", p.Err)
	} else if fix := policy.OpenToAnyone(p.Policy, p.Tenant); fix != "" {
		c.warn(fix, "any person with a signing key can replace the tenant's policy and remove its approval rules")
	} else {
		c.ok("a signing key alone cannot replace the tenant's policy")
	}
}
