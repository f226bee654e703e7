package provision

import (
	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

// Linkable reports whether a first sign-in can become this person without an administrator: SCIM
// created them, and nobody has linked them or given them a key, a role or a group.
func Linkable(v ledger.View, human nhi.ID) bool {
	who, ok := onlyProvisioned(v, human)
	return ok && ledger.RolesOf(v, who) == 0 && people.Get(v, human).Subject == (nhi.Digest{})
}

// Relinkable reports whether the account that a user's external ID names can replace the linked
// one without an administrator. The person must have nothing but what SCIM and sign-in gave them.
// The external ID must be that of the first link, or the SCIM token could take over anybody.
func Relinkable(v ledger.View, human nhi.ID) bool {
	if _, ok := onlyProvisioned(v, human); !ok {
		return false
	}
	u := GetUser(v, human)
	return u.LinkedAs != (nhi.Digest{}) && u.LinkedAs == u.ExternalID &&
		signin.RulesSetRoles(v, human) && len(registry.Joined(ledger.RegistryView(v), human)) == 0
}

// onlyProvisioned returns an active person whom SCIM created, and who has no key, passkey or
// assigned group.
func onlyProvisioned(v ledger.View, human nhi.ID) (*registry.Identity, bool) {
	u, entry := GetUser(v, human), people.Get(v, human)
	who, err := registry.ResolveIdentity(ledger.RegistryView(v), human, v.NextIndex())
	return who, err == nil && u != nil && u.Created && u.Active && who.Status == registry.Active &&
		!who.HasKey() && len(entry.Passkeys) == 0 && len(entry.Groups) == 0
}

func link(v ledger.View, ev *ledger.Event, at ledger.Stamp, b *kind.SCIMLinkBody) (d ledger.Decision) {
	switch _, taken := people.Find(v, people.BySubject, b.Subject); {
	case taken:
		return conflict()
	case Linkable(v, b.Human):
		d.Writes = signin.LinkProvisioned(v, b.Human, b.Subject)
		if v.Active() >= level.SCIMLinks {
			u := GetUser(v, b.Human)
			u.LinkedAs = u.ExternalID
			d.Writes = append(d.Writes, set(key(userRow, b.Human[:]), canon.MustMarshal(u)))
		}
	case Relinkable(v, b.Human):
		entry := people.Get(v, b.Human)
		entry.Subject = b.Subject
		d.Writes = append(entry.Writes(v, b.Human), mark(key(profileRow, b.Human[:]), false))
		signin.EndAccess(v, ev, at, b.Human, &d)
	default:
		return conflict()
	}
	return d
}
