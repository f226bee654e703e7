package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	access "github.com/creto-systems/creto/internal/access/kind"
	"github.com/creto-systems/creto/internal/change"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi/authz/roles"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func (f *File) validateRoles() error {
	if len(f.Roles) == 0 {
		return nil
	}
	errs := []error{f.require(f.SignIn != nil, "roles", "groups come from an identity provider; add sign_in")}
	for _, name := range slices.Sorted(maps.Keys(f.Roles)) {
		_, err := access.ParseReadingRole(name)
		errs = append(errs, f.require(err == nil, "roles."+name, "groups can grant only auditor, finance and investigator"))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	err := f.groupRoles().Check()
	return f.require(err == nil, "roles", "%v", err)
}

// groupRoles returns the event body for Roles.
func (f *File) groupRoles() *access.GroupRolesBody {
	granted := map[string]roles.Set{}
	for name, groups := range f.Roles {
		role, _ := access.ParseReadingRole(name) // Load has checked it
		for _, group := range groups {
			granted[group] |= roles.SetOf(role)
		}
	}
	b := new(access.GroupRolesBody)
	for _, group := range slices.Sorted(maps.Keys(granted)) {
		b.Groups = append(b.Groups, access.GroupRole{Group: group, Roles: granted[group].Roles()})
	}
	return b
}

// groupRolesText describes a mapping, and is empty if it has no group.
func groupRolesText(b *access.GroupRolesBody) string {
	var parts []string
	for _, g := range b.Groups {
		parts = append(parts, fmt.Sprintf("%s has %s", g.Group, roles.SetOf(g.Roles...)))
	}
	return strings.Join(parts, "; ")
}

// planRoles leaves the cluster's mapping alone until the file has had one.
func (t *tenantRun) planRoles(ctx context.Context) ([]*tenantItem, error) {
	want := t.File.groupRoles()
	item := &tenantItem{name: "roles of groups", key: "roles", file: groupRolesText(want), read: t.readGroupRoles}
	if last := t.state.Applied[item.name]; item.file == "" && last.File == "" && !last.Started && !t.restored {
		return nil, nil
	}
	if item.file != "" && t.info.GetActiveLevel() < level.ReadingRoles {
		return nil, t.File.ErrorAt("roles", "this needs feature level %d; upgrade every node and run setup with --finalize",
			level.ReadingRoles)
	}
	if err := item.refresh(ctx); err != nil {
		return nil, fmt.Errorf("read the roles of groups: %w", err)
	}
	if item.cluster == item.file {
		return []*tenantItem{item}, nil
	}
	body, err := access.Encode(want)
	if err != nil {
		return nil, err
	}
	item.add(func(ctx context.Context) error {
		return change.SignedBy(t.authority).Submit(ctx, change.Event{Kind: access.GroupRoles, Body: body})
	}, "set the roles of groups: %s", cmp.Or(item.file, "none"))
	return []*tenantItem{item}, nil
}

func (t *tenantRun) readGroupRoles(ctx context.Context) (string, error) {
	r, err := cretov1.NewSignInServiceClient(t.conn).GetSignInRules(ctx, &cretov1.GetSignInRulesRequest{Tenant: t.id[:]})
	if err != nil || len(r.GetGroupRoles()) == 0 {
		return "", err
	}
	b, err := access.Decode(access.GroupRoles, r.GetGroupRoles())
	if err != nil {
		return "", err
	}
	return groupRolesText(b.(*access.GroupRolesBody)), nil
}
