package ocsf

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
)

// assignedSuffix ends the uid of the second event of an entry that both revokes and assigns roles.
const assignedSuffix = "-assign"

var (
	assignPrivileges, revokePrivileges = enum{1, "Assign Privileges"}, enum{2, "Revoke Privileges"}
	keepPrivileges                     = enum{otherID, "Keep Privileges"}
)

// classifyRoles sets the privileges that an entry revoked or, if none, assigned. It returns the roles
// that the entry assigned besides, which need an event of their own.
func (e *Event) classifyRoles(set []roles.Role, accepted bool, detail []byte) (activity enum, assigned []roles.Role) {
	var change ledger.RoleChange
	switch known := accepted && canon.Unmarshal(detail, &change) == nil; {
	case !known && len(set) == 0: // below feature level 4, the log has only the new set
		activity = revokePrivileges
	case !known:
		activity = assignPrivileges
	case len(change.Revoked) > 0:
		activity, set, assigned = revokePrivileges, change.Revoked, change.Assigned
	case len(change.Assigned) > 0:
		activity, set = assignPrivileges, change.Assigned
	default:
		activity = keepPrivileges
	}
	e.Privileges = roleNames(set)
	return activity, assigned
}

// addAssignment gives a revocation its second event.
func (e *Event) addAssignment(assigned []roles.Role) {
	second := *e
	second.Metadata.CorrelationUID, second.Metadata.UID = e.Metadata.UID, e.Metadata.UID+assignedSuffix
	second.Privileges = roleNames(assigned)
	second.setType(userAccess, assignPrivileges)
	e.Metadata.CorrelationUID, e.second = e.Metadata.UID, &second
}

func roleNames(list []roles.Role) []string {
	names := make([]string, len(list))
	for i, role := range list {
		names[i] = role.String()
	}
	return names
}
