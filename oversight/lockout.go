package oversight

import (
	"errors"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

var errLockout = errors.New("no person could publish again under this policy; " +
	`add a rule that permits policy.publish, such as @id("permit") permit (principal, action, resource); ` +
	"to leave publishing to the tenant's authority, forbid policy.publish by name")

// CheckLockout refuses a person's policy that no person could replace, such as one that permits
// nothing. A rule that forbids policy.publish by name shows that this is intended. The authority
// can always publish, so it cannot lock itself out.
func CheckLockout(v ledger.View, publisher nhi.ID, b *kind.PublishBody) error {
	signer, ok := human(v, publisher)
	if !ok {
		return nil
	}
	engine, err := authz.Compile(bundleOf(b))
	if err != nil {
		return err
	}
	tenant := v.Tenant().ID
	if d := DecidePublish(engine, tenant, signer.ID, ledger.RolesOf(v, signer)); d.Outcome == authz.Allow || engine.ForbidsByName(&d, kind.Publish) {
		return nil
	}
	const page = 1000
	for after := (nhi.ID{}); ; {
		list := registry.ListIdentities(ledger.RegistryView(v), after, page, v.NextIndex())
		for _, who := range list {
			if who.Type != registry.Human || who.Status != registry.Active {
				continue
			}
			held := ledger.RolesOf(v, who)
			d := DecidePublish(engine, tenant, who.ID, held)
			if d.Outcome == authz.Allow && (held.Has(roles.TenantAdmin) || !ledger.StrictAccess(v) || engine.NamesAction(&d, kind.Publish)) {
				return nil
			}
		}
		if len(list) < page {
			return errLockout
		}
		after = list[page-1].ID
	}
}

// DecidePublish returns a policy's decision on a publication by a person with some roles.
func DecidePublish(engine *authz.Engine, tenant, person nhi.ID, held roles.Set) authz.Decision {
	return engine.Decide(&authz.Request{
		PrincipalType: authz.TypeHuman, Principal: person.String(), Action: kind.Publish,
		ResourceType: authz.TypeAccount, Resource: tenant.String(),
		Context: map[string]authz.Value{authz.KeyRoles: RolesValue(held)},
	}, nil, nil, authz.Epochs{})
}
