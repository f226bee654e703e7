package authn

import (
	"crypto/sha256"

	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/registry"
)

// ReadTokenRoles returns the roles that an unexpired read token has now. Nobody reads more through a token
// than they may themselves. So it has none while its maker cannot sign in, and only its maker's roles once
// they are no longer a tenant admin.
func ReadTokenRoles(v ledger.View, token ledger.ReadTokenInfo, rolesOf PersonRoles) roles.Set {
	if v.Active() < level.AccessList {
		return token.Roles
	}
	maker := token.Maker(v)
	if maker == v.Tenant().AuthorityID {
		return token.Roles
	}
	who, err := registry.ResolveIdentity(ledger.RegistryView(v), maker, v.NextIndex())
	if err != nil || who.Status != registry.Active || people.RefusedByProvider(v, maker) {
		return 0
	}
	if held := rolesOf(v, who); !held.Has(roles.TenantAdmin) {
		return token.Roles & held
	}
	return token.Roles
}

func (t *Tokens) readTokenRoles(snap *ledger.Snapshot, owner ledger.Tenant, text []byte) (held roles.Set, err error) {
	v, err := snap.View(owner)
	if err != nil {
		return 0, err
	}
	err = ledger.Guard(func() error {
		if token, ok := ledger.LookupReadToken(v, sha256.Sum256(text)); ok {
			held = ReadTokenRoles(v, token, t.personRoles)
		}
		return nil
	})
	return held, err
}
