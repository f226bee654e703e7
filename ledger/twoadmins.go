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
	if _, ok := v.Get(store.TableTenants, twoAdminsKey); ok {
		return true
	}
	start, _ := GetTwoAdminsStart(v)
	return start.Index != 0
}

// TableTwoAdminsStart has a [TwoAdminsStart] under an empty key. Package twoadmins writes it, and
// [KindTenantTwoAdmins] deletes it.
const TableTwoAdminsStart Table = 0xad

// TwoAdminsStart exists if a tenant has asked for the rule of two admins to start by itself.
type TwoAdminsStart struct {
	Index uint64 `cbor:"1,keyasint,omitzero"` // of the event that started the rule; 0 while it waits
}

// GetTwoAdminsStart returns the zero value and false if the tenant has not asked for that.
func GetTwoAdminsStart(v View) (TwoAdminsStart, bool) {
	if v.Active() >= level.DefaultTwoAdmins {
		if start, ok := getRow[TwoAdminsStart](v, TableTwoAdminsStart, nil); ok {
			return *start, true
		}
	}
	return TwoAdminsStart{}, false
}

// TwoAdminsWaits reports whether the rule is wanted, and has not started yet.
func TwoAdminsWaits(v View) bool {
	start, wanted := GetTwoAdminsStart(v)
	return wanted && start.Index == 0
}

// ByTwoAdmins reports whether two tenant admins have confirmed an event.
func ByTwoAdmins(v View, ev *Event) bool { return !ev.Second.IsZero() && ByTenantAdmin(v, ev) }

func setTwoAdmins(v View, ev *Event, b *TenantTwoAdminsBody) Decision {
	byAuthority := signerRank(v, ev) == registry.RankAuthority
	if !ByTwoAdmins(v, ev) && (b.Enabled || !byAuthority) {
		return refusal(verify.OutcomeUnauthorized)
	}
	writes := []Write{{Table: store.TableTenants, Key: twoAdminsKey, Value: []byte{rowVersion}, Delete: !b.Enabled}}
	if _, wanted := GetTwoAdminsStart(v); wanted {
		writes = append(writes, Write{Table: TableTwoAdminsStart, Delete: true})
	}
	return Decision{Writes: writes}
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
