package ledger

import (
	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// KindTenantDelegate says whether tenant admins can sign in place of the tenant's authority. It
// belongs in the tenant's log, and only the authority signs it.
const KindTenantDelegate = "admin.tenant.delegate"

// TenantDelegateBody is the body of [KindTenantDelegate].
type TenantDelegateBody struct {
	Delegated bool `cbor:"1,keyasint"`
}

// Encode returns the canonical body.
func (b *TenantDelegateBody) Encode() ([]byte, error) { return encodeBody(b) }

func (*TenantDelegateBody) check() error { return nil }

// delegateKey is the key of the delegateRow in the tenant's own slot of store.TableTenants.
var delegateKey = []byte("d")

type delegateRow struct {
	V         uint64 `cbor:"1,keyasint"`
	Delegated bool   `cbor:"2,keyasint"`
}

func setDelegated(b *TenantDelegateBody) Decision {
	row := canon.MustMarshal(delegateRow{V: rowVersion, Delegated: b.Delegated})
	return Decision{Writes: []Write{{Table: store.TableTenants, Key: delegateKey, Value: row}}, Bump: BumpEntities}
}

// DelegatedAdmin reports whether the tenant's authority lets tenant admins sign in its place.
func DelegatedAdmin(v View) bool {
	if v.Active() < level.Access {
		return false
	}
	row, ok := getRow[delegateRow](v, store.TableTenants, delegateKey)
	return ok && row.Delegated
}

// ByTenantAdmin reports whether an event is signed by the tenant's authority or, with
// [DelegatedAdmin], by a tenant admin's own key or passkey under no delegation.
func ByTenantAdmin(v View, ev *Event) bool { return signerRank(v, ev) >= registry.RankTenantAdmin }

// ByRegistrar reports whether an event is signed by a registrar's own key or passkey under no
// delegation, and not [ByTenantAdmin].
func ByRegistrar(v View, ev *Event) bool { return signerRank(v, ev) == registry.RankRegistrar }

// Unconfirmed reports whether a registrar created an identity that no tenant admin has confirmed.
// Whoever holds the registrar's key may control such an identity.
func Unconfirmed(v View, id nhi.ID) bool {
	return v.Active() >= level.Access && registry.RegistrationOf(RegistryView(v), id).Unconfirmed
}

func signerRank(v View, ev *Event) registry.Rank {
	switch {
	case ev.Signer == nil || ev.SignerSystem:
		return registry.RankOrdinary
	case ev.Signer.Type == registry.Authority:
		return registry.RankAuthority
	case ev.Gateway != nil && !ev.Confirmed || !ev.Link.IsZero():
		return registry.RankOrdinary
	}
	return rankOf(v, ev.Signer)
}

// ordinaryRoles are those that an identity gets by default or from a registrar.
var ordinaryRoles = roles.SetOf(roles.Agent, roles.Member, roles.Developer, roles.Approver)

// ranks implements registry.Ranks.
type ranks struct{ view View }

func (r ranks) Of(id *registry.Identity) registry.Rank { return rankOf(r.view, id) }

func rankOf(v View, id *registry.Identity) registry.Rank {
	if v.Active() < level.Access || v.Tenant().Slot == SystemSlot {
		return registry.RankOrdinary
	}
	held, mayBeDeputy := RolesOf(v, id), id.Type == registry.Human || id.Type == registry.Service
	switch {
	case id.Type == registry.Authority:
		return registry.RankAuthority
	case mayBeDeputy && held.Has(roles.TenantAdmin) && DelegatedAdmin(v):
		return registry.RankTenantAdmin
	case mayBeDeputy && held.Has(roles.Registrar):
		return registry.RankRegistrar
	case held.Has(roles.TenantAdmin) || held.Has(roles.Security):
		return registry.RankProtected
	case held&^ordinaryRoles != 0:
		return registry.RankPrivileged
	}
	return registry.RankOrdinary
}

// unconfirmedRole is the role of an identity that a registrar creates.
func unconfirmedRole(t registry.Type) roles.Role {
	if t == registry.Human {
		return roles.Member
	}
	return roles.Agent
}

// checkGrant applies the rules about registrars to a change of an identity's roles.
func checkGrant(v View, signer, id *registry.Identity, next roles.Set) error {
	code := registry.OK
	switch {
	case v.Active() < level.Access:
	case (next | RolesOf(v, id)).Has(roles.Registrar) && signer.Type != registry.Authority:
		code = registry.CodeProtected
	case next.Has(roles.Registrar) && id.Type == registry.Agent:
		code = registry.CodeType
	case next&^roles.SetOf(unconfirmedRole(id.Type)) != 0 && Unconfirmed(v, id.ID):
		code = registry.CodeUnconfirmed
	}
	if code == registry.OK {
		return nil
	}
	return &registry.Error{Code: code, Hop: -1}
}

// checkTokenLife limits the lifetime of a tenant admin's read tokens.
func checkTokenLife(signer *registry.Identity, b *ReadTokenBody, at int64) error {
	if signer.Type != registry.Authority && (b.Expires == 0 || b.Expires-at > registry.MaxTokenLife) {
		return &registry.Error{Code: registry.CodeTokenLife, Hop: -1}
	}
	return nil
}
