package kind

import (
	"errors"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
)

// MaxRoleGroups is the most groups that can grant roles.
const MaxRoleGroups = 32

// GroupRolesBody replaces the reading roles that a provider's groups grant. It is not part of the
// sign-in rules, so that a client which replaces those cannot drop it.
type GroupRolesBody struct {
	Groups []GroupRole `cbor:"1,keyasint,omitempty"` // ascending by name
}

// GroupRole gives roles to the members of a group.
type GroupRole struct {
	Group string       `cbor:"1,keyasint"`
	Roles []roles.Role `cbor:"2,keyasint"` // ascending
}

// RoleTokenBody issues a short-lived token with which a person uses their reading roles, after
// their provider has confirmed them. The token belongs to no agent.
type RoleTokenBody struct {
	Human nhi.ID       `cbor:"1,keyasint"`
	Token nhi.Digest   `cbor:"2,keyasint"` // SHA-256 of its text
	Roles []roles.Role `cbor:"3,keyasint"` // ascending
}

// Kind implements Body.
func (*GroupRolesBody) Kind() string { return GroupRoles }

// Kind implements Body.
func (*RoleTokenBody) Kind() string { return RoleToken }

// Of returns the roles that some groups grant.
func (b *GroupRolesBody) Of(groups []string) (granted roles.Set) {
	for _, g := range b.Groups {
		if slices.Contains(groups, g.Group) {
			granted |= roles.SetOf(g.Roles...)
		}
	}
	return granted
}

// Within reports whether b gives no group a role that it lacks in old.
func (b *GroupRolesBody) Within(old *GroupRolesBody) bool {
	return !slices.ContainsFunc(b.Groups, func(g GroupRole) bool { return roles.SetOf(g.Roles...)&^old.Of([]string{g.Group}) != 0 })
}

// Check implements Body.
func (b *GroupRolesBody) Check() error {
	if len(b.Groups) > MaxRoleGroups {
		return fmt.Errorf("%d groups grant roles; the limit is %d", len(b.Groups), MaxRoleGroups)
	}
	for i, g := range b.Groups {
		if err := checkGroup(g.Group); err != nil {
			return err
		}
		if i > 0 && b.Groups[i-1].Group >= g.Group {
			return errors.New("the groups are not sorted and unique")
		}
		if err := checkReadingRoles(g.Roles); err != nil {
			return fmt.Errorf("group %q: %w", g.Group, err)
		}
	}
	return nil
}

// Check implements Body.
func (b *RoleTokenBody) Check() error {
	if b.Human.IsZero() || b.Token == (nhi.Digest{}) {
		return errors.New("the person or token is missing")
	}
	return checkReadingRoles(b.Roles)
}

// checkReadingRoles refuses any other role, because a node can forge a provider's groups.
func checkReadingRoles(list []roles.Role) error {
	if set, err := roles.Check(list, false); err != nil || set == 0 || set&^roles.Reading != 0 {
		return fmt.Errorf("the roles must be one or more of %s, in that order", roles.Reading)
	}
	return nil
}

// ParseReadingRole returns the role that a name stands for, if groups can grant it.
func ParseReadingRole(name string) (roles.Role, error) {
	role, err := roles.Parse(name)
	if err != nil || !roles.Reading.Has(role) {
		return 0, fmt.Errorf("%.64q is not a reading role; use auditor, finance or investigator", name)
	}
	return role, nil
}

// LoginRoles are the roles that a login can have.
const LoginRoles = roles.Reading | roles.Sending

// SenderTokenBody is RoleTokenBody for one of roles.Sending. The token reads and sends change
// requests. No event can be signed for it, except a reconciliation for the billing role.
type SenderTokenBody struct {
	Human nhi.ID     `cbor:"1,keyasint"`
	Token nhi.Digest `cbor:"2,keyasint"` // SHA-256 of its text
	Role  roles.Role `cbor:"3,keyasint"`
}

// Kind implements Body.
func (*SenderTokenBody) Kind() string { return SenderToken }

// Check implements Body.
func (b *SenderTokenBody) Check() error {
	if b.Human.IsZero() || b.Token == (nhi.Digest{}) || !roles.Sending.Has(b.Role) {
		return errors.New("the person, token or role is missing")
	}
	return nil
}

// Roles returns the token's roles. The billing role includes all that finance can do.
func (b *SenderTokenBody) Roles() roles.Set {
	if b.Role == roles.Billing {
		return roles.SetOf(roles.Billing, roles.Finance)
	}
	return roles.SetOf(b.Role)
}

// ParseLoginRole returns the role that a name stands for, if a login can have it.
func ParseLoginRole(name string) (roles.Role, error) {
	for _, role := range LoginRoles.Roles() {
		if role.String() == name {
			return role, nil
		}
	}
	return 0, fmt.Errorf("a login cannot have the role %.64q; use tenant-admin, billing, proposer, auditor, finance or investigator", name)
}
