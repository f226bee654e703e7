package people

import (
	"bytes"
	"crypto/sha256"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// Actor is the authenticated identity behind an event.
type Actor struct {
	*registry.Identity
	Assurance kind.Assurance // 0 for a token, or for an event under a delegation
	Passkey   uint64         // index of the enrollment, with kind.AssurancePasskey
	Entry     *Approver      // a handler may change it; Writes stores it

	stored  []byte
	addenda bool
}

// PasskeyDigest is the key of ByPasskey.
func PasskeyDigest(credentialID []byte) nhi.Digest { return sha256.Sum256(credentialID) }

// Authenticate returns who is behind an event: its signer, or the human that a signing node names.
// It verifies a passkey assertion. The caller must add Writes to an accepted decision.
func Authenticate(v ledger.View, ev *ledger.Event, at int64, act kind.Act) (*Actor, *ledger.Decision) {
	refuse := func(reason kind.Reason, hint string) (*Actor, *ledger.Decision) {
		d := Refuse(verify.OutcomeUnauthorized, reason, hint)
		return nil, &d
	}
	by := act.Actor()
	a := &Actor{Identity: ev.Signer}
	switch {
	case ev.Signer == nil || !ev.SignerSystem && by.Assurance != 0:
		return refuse(kind.ReasonNotSigner, "only a node can sign for another person")
	case ev.Confirmed:
		a.Assurance = kind.AssurancePasskey
	case !ev.SignerSystem:
		byRestore := ev.Lost && a.Type == registry.Authority // see ledger.LostStop
		if (ev.Gateway == nil || byRestore) && ev.Link.IsZero() {
			a.Assurance = kind.AssuranceKey
		}
	case by.Assurance == 0 || by.Assurance > kind.AssurancePasskey:
		return refuse(kind.ReasonNotSigner, "a node must name the person and how they were authenticated")
	case !Active(v, by.Human):
		return refuse(kind.ReasonNotEligible, "this person is suspended, revoked or not registered")
	default:
		a.Identity, _ = registry.ResolveIdentity(ledger.RegistryView(v), by.Human, v.NextIndex())
		a.Assurance, a.addenda = by.Assurance, len(ev.Addenda) > 0
	}
	a.Entry = Get(v, a.ID)
	a.stored = canon.MustMarshal(a.Entry)
	if by.Assurance != kind.AssurancePasskey {
		return a, nil
	}
	i := a.Entry.passkey(by.Assertion.CredentialID)
	if i < 0 {
		return refuse(kind.ReasonPasskeyUnknown, "this passkey is not enrolled for this person, or was revoked")
	}
	if err := a.Entry.Passkeys[i].Verify(v, kind.Challenge(v.LedgerID(), ev.Tenant, act), &by.Assertion); err != nil {
		return refuse(kind.Reason(err.Error()), "the passkey assertion is invalid")
	}
	if by.Previous != a.Entry.Previous || at >= by.NotAfter {
		return refuse(kind.ReasonPasskeyReplayed, "the passkey assertion was already used or has expired; try again")
	}
	a.Passkey, a.Entry.Previous = a.Entry.Passkeys[i].Index, v.NextIndex()
	return a, nil
}

func (a *Approver) passkey(id []byte) int {
	return slices.IndexFunc(a.Passkeys, func(p Passkey) bool { return bytes.Equal(p.Credential.ID, id) })
}

// IsHuman reports whether the actor is a human who acts in their own name.
func (a *Actor) IsHuman() bool { return a.Type == registry.Human && a.Assurance != 0 }

// Has reports whether the actor is a human or the authority, has one of the roles, and used at least
// a console session.
func (a *Actor) Has(v ledger.View, oneOf ...roles.Role) bool {
	person := a.Type == registry.Human || a.Type == registry.Authority
	return person && a.Assurance >= kind.AssuranceSession && ledger.RolesOf(v, a.Identity)&roles.SetOf(oneOf...) != 0
}

// IsAdmin reports whether the actor has the tenant-admin or the security role.
func (a *Actor) IsAdmin(v ledger.View) bool { return a.Has(v, roles.TenantAdmin, roles.Security) }

// Writes returns what the event changes about its actor.
func (a *Actor) Writes(v ledger.View) (writes []ledger.Write) {
	if !bytes.Equal(a.stored, canon.MustMarshal(a.Entry)) {
		writes = a.Entry.Writes(v, a.ID)
	}
	if a.addenda {
		writes = append(writes, NotePersonalData(v, a.ID))
	}
	return writes
}

// entryOf returns a human's entry for a change by the actor, and a function that returns all writes.
func (a *Actor) entryOf(v ledger.View, human nhi.ID) (*Approver, func() ledger.Decision) {
	if human == a.ID {
		return a.Entry, func() ledger.Decision { return ledger.Decision{Writes: a.Writes(v)} }
	}
	entry := Get(v, human)
	return entry, func() ledger.Decision { return ledger.Decision{Writes: append(a.Writes(v), entry.Writes(v, human)...)} }
}
