package meter

import (
	"encoding/binary"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// tableRenames has a row for each rename of an account: account id ‖ index → rowVersion, followed by
// renamedByAdmin unless the authority signed it.
const tableRenames ledger.Table = 0x83

const renamedByAdmin = 1

func renameKey(account nhi.ID, index uint64) []byte {
	return binary.BigEndian.AppendUint64(account[:], index)
}

func decideRename(v ledger.View, ev *ledger.Event) ledger.Decision {
	b, err := kind.DecodeRenameAccountBody(ev.Body)
	if err != nil {
		return refuseBody(err)
	}
	a, ok := LookupAccount(v, b.Account)
	byAuthority := ev.Signer != nil && ev.Signer.Type == registry.Authority && ev.Chain == nil
	byAdmin := v.Active() >= level.AdminRenames && ev.Chain == nil && ledger.ByTenantAdmin(v, ev)
	switch {
	case !byAuthority && !byAdmin && v.Active() >= level.AdminRenames:
		return refuse(verify.OutcomeUnauthorized, "only the authority or a tenant admin renames accounts")
	case !byAuthority && !byAdmin:
		return refuse(verify.OutcomeUnauthorized, "only the authority renames accounts")
	case !ok || a.Depth == 0:
		return refuse(verify.OutcomeNotFound, "the account does not exist, or is the root")
	case !byAuthority && a.Type != "team":
		return refuse(verify.OutcomeUnauthorized, "a tenant admin can rename only teams")
	case len(ev.Addenda) != 1:
		return refuse(verify.OutcomeInvalid, "the event must have one addendum, with the new name")
	}
	row := []byte{rowVersion}
	if !byAuthority {
		row = append(row, renamedByAdmin)
	}
	return ledger.Decision{Writes: []ledger.Write{{Table: tableRenames, Key: renameKey(a.ID, v.NextIndex()), Value: row}}}
}

// NameIndex returns the index of the event whose addendum has an account's current name.
func NameIndex(v ledger.View, a Account) uint64 {
	index := a.Created
	v.Scan(tableRenames, a.ID[:], nil, true, func(key, _ []byte) bool {
		index = binary.BigEndian.Uint64(key[len(a.ID):])
		return false
	})
	return index
}

// OriginalNameIndex is NameIndex without the renames by tenant admins.
func OriginalNameIndex(v ledger.View, a Account) uint64 {
	index := a.Created
	v.Scan(tableRenames, a.ID[:], nil, true, func(key, row []byte) bool {
		byAdmin := len(row) > 1
		if !byAdmin {
			index = binary.BigEndian.Uint64(key[len(a.ID):])
		}
		return byAdmin
	})
	return index
}

// renamesOf lists the events that renamed an account, so that its erasure covers every name.
func renamesOf(v ledger.View, id nhi.ID, from uint64, fn func(index uint64) bool) {
	v.Scan(tableRenames, id[:], renameKey(id, from), false, func(key, _ []byte) bool {
		return fn(binary.BigEndian.Uint64(key[len(id):]))
	})
}
