package people

import (
	"errors"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/kind"
)

// maxDifferent is how many people an entry lists as different. One more replaces the oldest.
const maxDifferent = 64

// Held reports whether a human's first sign-in waits for an admin, because it matches other people.
func Held(v ledger.View, human nhi.ID) bool {
	return v.Active() >= level.JoinedPeople && len(Get(v, human).HeldFor) > 0
}

// Movable reports whether a human is a held sign-in whose provider account can move to another person.
func Movable(v ledger.View, human nhi.ID) bool { return Held(v, human) && activeHuman(v, human) }

// Unreviewed returns the request of a break-glass approval, by any identity of a person, that awaits
// review, or 0.
func Unreviewed(v ledger.View, human nhi.ID) uint64 {
	for _, id := range append(registry.Joined(ledger.RegistryView(v), human), human) {
		if request := Get(v, id).Unreviewed; request != 0 {
			return request
		}
	}
	return 0
}

func join(v ledger.View, ev *ledger.Event, b *kind.JoinBody, at int64) ledger.Decision {
	conflict := func(hint string) ledger.Decision { return Refuse(verify.OutcomeConflict, kind.ReasonInvalid, hint) }
	if !ledger.ByTenantAdmin(v, ev) {
		return Refuse(verify.OutcomeUnauthorized, kind.ReasonNotSigner,
			"only the authority can join people, or a tenant admin after `creto tenant set --delegated-admin`")
	}
	for _, id := range []nhi.ID{b.Human, b.Other} {
		who, err := registry.ResolveIdentity(ledger.RegistryView(v), id, v.NextIndex())
		if err != nil || who.Type != registry.Human || who.Status == registry.Revoked && !b.Different {
			return Refuse(verify.OutcomeNotFound, kind.ReasonUnknownHuman, id.String()+" is revoked or not registered as a human")
		}
	}
	first, second := b.Human, b.Other
	if Held(v, second) {
		first, second = second, first
	}
	entry, other := Get(v, first), Get(v, second)
	switch same := registry.SamePerson(ledger.RegistryView(v), first, second); {
	case same && b.Different:
		return conflict("these identities are joined, and a join is permanent")
	case same:
		return Refuse(verify.OutcomeExists, kind.ReasonInvalid, "these identities are already joined")
	case b.Different:
		entry.setDifferent(second)
		other.setDifferent(first)
		return ledger.Decision{Writes: append(entry.Writes(v, first), other.Writes(v, second)...)}
	case Held(v, second):
		return conflict("both are held sign-ins; first resolve one of them with the person whom it matches")
	case Held(v, first) && !Movable(v, first):
		return conflict("the held sign-in is suspended; resume it first")
	case Held(v, first) && other.Subject == (nhi.Digest{}):
		d := retire(v, first, second, at)
		other.Subject = entry.Subject
		d.Writes, d.Detail = append(d.Writes, other.Writes(v, second)...), canon.MustMarshal(kind.Moved{From: first})
		return d
	}
	by := registry.By{Identity: ev.Signer, Key: ev.Key, Link: ev.Link, Confirmed: ev.Confirmed}
	r, err := registry.Join(ledger.RegistryEnv(v, at), by, first, second)
	switch {
	case errors.Is(err, registry.ErrTooManyJoined):
		return Refuse(verify.OutcomeLimit, kind.ReasonTooMany, fmt.Sprintf("one person can have at most %d identities", registry.MaxJoined))
	case err != nil:
		return ledger.RegistryRefusal(err)
	}
	d := ledger.RegistryDecision(r)
	if len(entry.HeldFor) > 0 { // the person has two accounts at the provider, so both identities stay
		entry.HeldFor = nil
		d.Writes = append(d.Writes, entry.Writes(v, first)...)
	}
	return d
}

// setDifferent ends a hold once no match is left.
func (a *Approver) setDifferent(other nhi.ID) {
	isOther := func(id nhi.ID) bool { return id == other }
	a.HeldFor, a.Different = slices.DeleteFunc(a.HeldFor, isOther), append(slices.DeleteFunc(a.Different, isOther), other)
	a.Different = a.Different[max(0, len(a.Different)-maxDifferent):]
}

// retire revokes a Movable sign-in and frees its provider account. The caller must link the account
// to the successor in later writes.
func retire(v ledger.View, held, successor nhi.ID, at int64) ledger.Decision {
	env := ledger.RegistryEnv(v, at)
	who, _ := registry.ResolveIdentity(env.View, held, env.Index)
	revoked, _ := registry.Revoke(env, held, registry.ReasonSamePerson) // a Movable identity is active
	d := ledger.RegistryDecision(registry.Result{
		Writes: revoked, Bump: registry.BumpEntities | registry.BumpRevocation, Leaves: []registry.StatusLeaf{{Kind: registry.KindRevoked, ID: held}},
	})
	// Erasing the successor must also erase the name of the sign-in.
	d.Writes = slices.Concat(d.Writes, new(Approver).Writes(v, held), []ledger.Write{noteAddendaAt(successor, who.Registered)})
	return d
}
