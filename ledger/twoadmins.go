package ledger

import (
	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi/registry"
)

// KindTenantTwoAdmins turns a tenant's rule of two admins on or off. Two admins confirm it. The
// tenant's authority can only turn the rule off, because turning it on must prove that two admins can act.
const KindTenantTwoAdmins = "admin.tenant.two_admins"

// TenantTwoAdminsBody is the body of [KindTenantTwoAdmins].
type TenantTwoAdminsBody struct {
	Enabled bool `cbor:"1,keyasint"`
}

// Encode returns the canonical body.
func (b *TenantTwoAdminsBody) Encode() ([]byte, error) { return encodeBody(b) }

func (*TenantTwoAdminsBody) check() error { return nil }

// twoAdminsKey has a row in the tenant's own slot of store.TableTenants while the rule is on.
var twoAdminsKey = []byte("t")

// TwoAdmins reports whether a tenant's protected changes need two admins.
func TwoAdmins(v View) bool {
	if v.Active() < level.TwoAdmins {
		return false
	}
	_, ok := v.Get(store.TableTenants, twoAdminsKey)
	return ok
}

// ByTwoAdmins reports whether two tenant admins have confirmed an event.
func ByTwoAdmins(v View, ev *Event) bool { return !ev.Second.IsZero() && ByTenantAdmin(v, ev) }

func setTwoAdmins(v View, ev *Event, b *TenantTwoAdminsBody) Decision {
	byAuthority := signerRank(v, ev) == registry.RankAuthority
	if !ByTwoAdmins(v, ev) && (b.Enabled || !byAuthority) {
		return refusal(verify.OutcomeUnauthorized)
	}
	row := Write{Table: store.TableTenants, Key: twoAdminsKey, Value: []byte{rowVersion}, Delete: !b.Enabled}
	return Decision{Writes: []Write{row}}
}

// adminsManageData reports whether an erasure, a retention period or a legal hold has the admins that
// it needs in place of the authority. One admin can place a hold, because that only stops deletion.
func adminsManageData(v View, ev *Event) bool {
	switch {
	case !TwoAdmins(v) || ev.Kind == KindEraseTenant:
		return false
	case ev.Kind == KindHoldSet:
		return ev.Confirmed && ByTenantAdmin(v, ev)
	}
	return ByTwoAdmins(v, ev)
}
