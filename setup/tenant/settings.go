package tenant

import (
	"context"
	"slices"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/access/tenants"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
	creto "github.com/creto-systems/creto/sdk/go"
)

// settingsPlanner plans what every tenant has: its settings and its gateway.
type settingsPlanner struct{ *session }

// planSettings finishes a new tenant. Delegated administration comes last, and marks it as finished.
func (t *settingsPlanner) planSettings(context.Context) ([]*planItem, error) {
	item := &planItem{name: "tenant settings"}
	if !t.info.GetDelegatedAdmin() {
		item.add(func(ctx context.Context) error {
			err := t.submit(ctx, ledger.KindReadTokenRemove, &ledger.ReadTokenBody{Token: t.foundingToken()})
			if outcome, _ := creto.Outcome(err); err != nil && outcome != verify.OutcomeNotFound {
				return err
			}
			if err := t.submit(ctx, ledger.KindRetentionSet, t.File.Periods().Body()); err != nil {
				return err
			}
			return tenants.SetDefaults(ctx, change.SignedBy(t.authority))
		}, "make the tenant strict, let its admins manage it, and set this retention: %s", t.File.Periods())
	}
	return []*planItem{item}, nil
}

func (t *settingsPlanner) planGateway(ctx context.Context) ([]*planItem, error) {
	file, item := t.Recovery.Gateway, &planItem{name: "gateway"}
	who, err := t.identity(ctx, t.conn, file.ID)
	if !slices.Contains(who.GetRoles(), roles.Inference.String()) {
		item.add(func(ctx context.Context) error {
			if who == nil {
				if err := t.register(ctx, file, registry.Service, "gateway"); err != nil {
					return err
				}
			}
			return t.submit(ctx, ledger.KindRoleSet, &ledger.RoleSetBody{ID: file.ID, Roles: []roles.Role{roles.Inference}})
		}, "register the gateway")
	}
	return []*planItem{item}, err
}
