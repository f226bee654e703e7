package ledger

import (
	"slices"

	"github.com/creto-systems/creto/ledger/internal/store"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// KindReadTokenRevoked records that a read token has ended with its maker, from level.AccessList.
const KindReadTokenRevoked = "system.read_token.revoked"

// ReadTokenRevokedBody is the body of [KindReadTokenRevoked].
type ReadTokenRevokedBody struct {
	Token nhi.Digest `cbor:"1,keyasint"` // SHA-256
	Maker nhi.ID     `cbor:"2,keyasint"`
}

// ReadTokenInfo describes a read token.
type ReadTokenInfo struct {
	ID      nhi.Digest // SHA-256 of its text
	Roles   roles.Set
	Added   uint64 // index; 0 for the token that was created with the tenant
	Expires int64  // ns; 0 = never
}

func (r *tokenRow) info(id nhi.Digest) ReadTokenInfo {
	return ReadTokenInfo{id, (&ReadTokenBody{Roles: r.Roles}).RoleSet(), r.Added, r.Expires}
}

// RoleSet returns the roles of the token that the body adds.
func (b *ReadTokenBody) RoleSet() roles.Set {
	if len(b.Roles) == 0 {
		return roles.SetOf(roles.Reader)
	}
	return roles.SetOf(b.Roles...)
}

// Maker returns who signed or confirmed the token's event, which retention never removes.
func (t ReadTokenInfo) Maker(v View) nhi.ID {
	if t.Added == 0 {
		return v.Tenant().AuthorityID
	}
	if leaf, ok := v.Leaf(t.Added); ok {
		return leaf.Agent
	}
	return nhi.ID{}
}

// LookupReadToken returns a read token, which can have expired.
func LookupReadToken(v View, id nhi.Digest) (ReadTokenInfo, bool) {
	row, ok := getRow[tokenRow](v, store.TableTokens, id[:])
	if !ok {
		return ReadTokenInfo{}, false
	}
	return row.info(id), true
}

// ReadTokens returns a tenant's read tokens. An expired token stays until the next one is added.
func ReadTokens(v View) (tokens []ReadTokenInfo) {
	v.Scan(store.TableTokens, nil, nil, false, func(key, value []byte) bool {
		var row tokenRow
		if err := canon.Unmarshal(value, &row); err != nil {
			store.Must(store.Corrupt("read token: %v", err))
		}
		tokens = append(tokens, row.info(nhi.Digest(key)))
		return true
	})
	return tokens
}

// leaversOf returns the people and services that an applied decision has revoked or deprovisioned. It goes
// by the writes, so it covers every kind that can revoke one.
func leaversOf(v View, d *Decision) []nhi.ID {
	leavers := slices.Clip(d.Deprovisioned)
	for i := range d.Writes {
		w := &d.Writes[i]
		if w.Table != Table(registry.TableIdentity) || len(w.Key) < len(nhi.ID{}) {
			continue
		}
		who, err := registry.ResolveIdentity(RegistryView(v), nhi.ID(w.Key), v.NextIndex())
		if err == nil && who.Status == registry.Revoked && (who.Type == registry.Human || who.Type == registry.Service) {
			leavers = append(leavers, who.ID)
		}
	}
	return leavers
}

// revokeReadTokens deletes the unexpired read tokens that the leavers of the event at index have made, and
// writes a leaf for each.
func (a *apply) revokeReadTokens(ts *tenantState, d *Decision, index uint64) error {
	if a.meta.Active < level.AccessList || ts.Slot == SystemSlot {
		return nil
	}
	leavers := leaversOf(ts.view, d)
	if len(leavers) == 0 {
		return nil
	}
	for _, t := range ReadTokens(ts.view) {
		maker := t.Maker(ts.view)
		if !slices.Contains(leavers, maker) || t.Expires != 0 && t.Expires <= a.now().Time {
			continue
		}
		a.x.Del(store.RowKey(nil, store.TableTokens, ts.Slot, t.ID[:]))
		leaf := SystemLeaf{Kind: KindReadTokenRevoked, Agent: maker, Body: canon.MustMarshal(ReadTokenRevokedBody{t.ID, maker})}
		if err := a.systemLeaf(ts, &leaf, &verify.Cause{Kind: verify.CauseEvent, Index: index}, nhi.ID{}); err != nil {
			return err
		}
	}
	return nil
}
