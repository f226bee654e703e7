package approvers

import (
	"context"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/access/change"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

// ParseRoles returns roles as events hold them: ascending, each once, and never nil.
func ParseRoles(names []string) ([]roles.Role, error) {
	list := []roles.Role{}
	for _, name := range names {
		role, err := roles.Parse(name)
		if err != nil {
			return nil, err
		}
		list = append(list, role)
	}
	slices.Sort(list)
	return slices.Compact(list), nil
}

// CheckRoles returns an error unless one identity of a tenant can hold the roles that ParseRoles
// returned.
func CheckRoles(list []roles.Role) error {
	if i := slices.IndexFunc(list, func(r roles.Role) bool { return !r.OfTenant() }); i >= 0 {
		return fmt.Errorf("%s is not a role of a tenant", list[i])
	}
	if _, err := roles.Check(list, false); err != nil {
		return fmt.Errorf("one identity cannot hold %d roles; choose fewer", len(list))
	}
	return nil
}

// SetRoles replaces an identity's roles with those that ParseRoles returned.
func (e Editor) SetRoles(ctx context.Context, id nhi.ID, list []roles.Role) error {
	if err := CheckRoles(list); err != nil {
		return err
	}
	return change.Submit(ctx, e.To, ledger.KindRoleSet, nhi.ID{}, &ledger.RoleSetBody{ID: id, Roles: list})
}

// Suspend blocks a person and their agents. The reason is stored in the permanent log.
func (e Editor) Suspend(ctx context.Context, id nhi.ID, reason string) error {
	return change.Submit(ctx, e.To, registry.KindSuspend, nhi.ID{}, &registry.StatusBody{ID: id, Reason: reason})
}

// Resume ends a suspension.
func (e Editor) Resume(ctx context.Context, id nhi.ID, reason string) error {
	return change.Submit(ctx, e.To, registry.KindResume, nhi.ID{}, &registry.StatusBody{ID: id, Reason: reason})
}

// Confirm lets a person whom a registrar created vote and hold other roles.
func (e Editor) Confirm(ctx context.Context, id nhi.ID) error {
	return change.Submit(ctx, e.To, registry.KindConfirm, nhi.ID{}, &registry.ConfirmBody{ID: id})
}
