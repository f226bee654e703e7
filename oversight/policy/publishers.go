package policy

import (
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// OpenToAnyone returns how to fix a policy that a person with a key and default roles, whom no rule
// names, could replace in a tenant. It returns "" for any other policy.
func OpenToAnyone(b authz.Bundle, t *cretov1.GetTenantResponse) (fix string) {
	engine, err := authz.Compile(b)
	if err != nil {
		return "" // such a policy denies everything
	}
	d := oversight.DecidePublish(engine, names.ToID(t.GetTenant()), nhi.ID{}, ledger.BaseRoles(registry.Human))
	const addRule = "add the rule only-tenant-admins-publish from docs/guides/policies.md"
	switch {
	case d.Outcome != authz.Allow:
		return ""
	case engine.NamesAction(&d, kind.Publish):
		return "limit the permit that names policy.publish to specific people"
	case !t.GetStrict():
		return "run `creto tenant set --strict`, or " + addRule
	}
	return ""
}

// Publisher is a person who wants to replace a tenant's policy with a passkey. Their roles count
// even if the tenant is not strict.
type Publisher struct {
	Tenant, ID nhi.ID
	Roles      roles.Set
}

// Obstacle predicts why the ledger would refuse the person's publication while a policy is in
// force. It returns "" if it would not.
func (p Publisher) Obstacle(b authz.Bundle) string {
	engine, err := authz.Compile(b)
	if err != nil {
		return "the policy is invalid, so only the tenant's authority can replace it"
	}
	switch d := oversight.DecidePublish(engine, p.Tenant, p.ID, p.Roles); {
	case d.Outcome != authz.Allow && len(d.Errors) > 0:
		return "the rule " + join(d.Errors) + " fails to evaluate for policy.publish"
	case d.Outcome != authz.Allow && len(d.Policies) > 0:
		return "policy.publish is forbidden by " + join(d.Policies)
	case d.Outcome != authz.Allow:
		return "no rule permits policy.publish"
	case !p.Roles.Has(roles.TenantAdmin) && !engine.NamesAction(&d, kind.Publish):
		return "publishing requires the tenant-admin role, or a permit that names policy.publish"
	}
	return ""
}
