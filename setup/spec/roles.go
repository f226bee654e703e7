package spec

import (
	"errors"
	"maps"
	"slices"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/nhi/authz/roles"
)

func (f *File) validateRoles() error {
	if len(f.Roles) == 0 {
		return nil
	}
	errs := []error{f.Require(f.SignIn != nil, "roles", "groups come from an identity provider; add sign_in")}
	for _, name := range slices.Sorted(maps.Keys(f.Roles)) {
		_, err := access.ParseReadingRole(name)
		errs = append(errs, f.Require(err == nil, "roles."+name, "groups can grant only auditor, finance and investigator"))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	err := f.GroupRoles().Check()
	return f.Require(err == nil, "roles", "%v", err)
}

// GroupRoles returns the event body for Roles.
func (f *File) GroupRoles() *access.GroupRolesBody {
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
