package people

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

// CanConfirm reports whether a person is an active tenant admin with a passkey.
func CanConfirm(v ledger.View, id nhi.ID) bool {
	who, err := registry.ResolveIdentity(ledger.RegistryView(v), id, v.NextIndex())
	return err == nil && ledger.RolesOf(v, who).Has(roles.TenantAdmin) && Active(v, id) && len(Get(v, id).Passkeys) > 0
}

// Confirmers returns the people for whom CanConfirm holds. Its work is linear in the tenant's passkeys.
func Confirmers(v ledger.View) []nhi.ID {
	var owners []nhi.ID
	v.Scan(TableIndex, []byte{byte(ByPasskey)}, nil, false, func(_, value []byte) bool {
		owners = append(owners, nhi.ID(value))
		return true
	})
	slices.SortFunc(owners, func(a, b nhi.ID) int { return slices.Compare(a[:], b[:]) })
	return slices.DeleteFunc(slices.Compact(owners), func(id nhi.ID) bool { return !CanConfirm(v, id) })
}

// HasPair reports whether two of the admins have no common holder.
func HasPair(v ledger.View, admins []nhi.ID) bool {
	for i, first := range admins {
		if slices.ContainsFunc(admins[i+1:], func(second nhi.ID) bool { return !ShareHolder(v, first, second) }) {
			return true
		}
	}
	return false
}

// LeavesOneAdmin reports whether two admins can confirm a protected change now, but not without the
// people who are leaving. It is false without the rule of two admins.
func LeavesOneAdmin(v ledger.View, leaving ...nhi.ID) bool {
	if !ledger.TwoAdmins(v) || !slices.ContainsFunc(leaving, func(id nhi.ID) bool { return CanConfirm(v, id) }) {
		return false
	}
	admins := Confirmers(v)
	staying := slices.DeleteFunc(slices.Clone(admins), func(id nhi.ID) bool { return slices.Contains(leaving, id) })
	return HasPair(v, admins) && !HasPair(v, staying)
}
