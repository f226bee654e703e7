package signing

import (
	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/nhi/registry"
)

// deputyHint explains a refusal that follows from the limits of registrars and tenant admins, or returns "".
func deputyHint(w *Actor) string {
	switch w.last.rule {
	case registry.CodeAdminScope.String():
		return "only the tenant's authority can grant an administrative action, or a wildcard such as * or approval.* that covers one; name each action instead"
	case registry.CodeProtected.String():
		if w.last.event.Kind == registry.KindAssignLink {
			return "a registrar cannot do this for an owner who is an admin; sign as a tenant admin or the tenant's authority"
		}
		if kind := w.last.event.Kind; kind == registry.KindSuspend || kind == registry.KindRevoke {
			return "this identity's roles put it beyond the signer's reach; a tenant admin can first remove an admin's roles with `creto role set NAME --none`; otherwise, sign as the tenant's authority"
		}
		return "this identity's roles put it beyond the signer's reach, or the change involves the registrar role; sign as the tenant's authority"
	case registry.CodeHasKey.String():
		return "the owner has a signing key; pass its file with --as"
	case registry.CodeUnconfirmed.String():
		return "a registrar created this identity; check who holds it, then run `creto identity confirm`"
	case registry.CodeCompromised.String():
		return "this identity was reported as compromised; a tenant admin or the authority can resume it"
	case registry.CodeTokenLife.String():
		return "a tenant admin's read token must expire within a year; pass a shorter --ttl"
	}
	if w.last.rule != registry.CodeUnauthorized.String() || w.Key.Role != registry.Human.String() && w.Key.Role != registry.Service.String() {
		return ""
	}
	const tenantAdmin = "a tenant admin, after the authority has run `creto tenant set --delegated-admin`"
	if w.last.event.Kind == registry.KindRotate {
		return "only the identity itself or the tenant's authority can replace a key"
	}
	row, _ := adminkinds.Of(w.last.event.Kind)
	return map[adminkinds.Signers]string{
		adminkinds.Authority:       "sign as the tenant's authority",
		adminkinds.Admins:          "sign as the tenant's authority or as a tenant admin",
		adminkinds.DelegatedAdmins: "sign as the tenant's authority or as " + tenantAdmin,
		adminkinds.Registrars:      "sign as the tenant's authority, a registrar, or " + tenantAdmin,
	}[row.Signers]
}
