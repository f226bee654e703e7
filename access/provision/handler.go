package provision

import (
	"encoding/binary"
	"slices"

	"github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/people"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
)

type handler struct{ meter *meter.Meter }

// Kinds returns the event kinds of SCIM provisioning.
func Kinds(m *meter.Meter) (kinds []ledger.Kind) {
	for _, name := range []string{kind.SCIMUser, kind.SCIMLink, kind.SCIMGroup, kind.SCIMMember, kind.Profile} {
		since := uint32(level.Provisioning)
		if name == kind.Profile {
			since = level.SCIMLinks
		}
		kinds = append(kinds, ledger.Kind{
			Name: name, Since: since, Handler: handler{m}, InApply: true, Nodes: true, DiscardRefused: true,
			Check: func(ev *nhi.Event) error {
				_, err := kind.DecodeSCIM(ev.Kind, ev.Body)
				return err
			},
		})
	}
	kinds[0].About, kinds[0].Open = eventsOf, hasCurrentAttributes
	return kinds
}

// hasCurrentAttributes keeps a user's last event from being pruned.
func hasCurrentAttributes(v ledger.View, leaf *verify.Leaf, payload []byte) bool {
	var b kind.SCIMUserBody
	if ev, err := nhi.DecodeEvent(payload); err != nil || canon.Unmarshal(ev.Body, &b) != nil {
		return false
	}
	u := GetUser(v, b.Human)
	return u != nil && !u.Deleted && u.Index == leaf.Index
}

// eventsOf lists the events with a person's attributes or profile, for the person's erasure.
func eventsOf(v ledger.View, human nhi.ID, from uint64, fn func(uint64) bool) {
	v.Scan(table, key(userEvent, human[:]), eventKey(human, from), false, func(key, _ []byte) bool {
		return fn(binary.BigEndian.Uint64(key[len(key)-8:]))
	})
}

func eventKey(human nhi.ID, index uint64) []byte {
	return binary.BigEndian.AppendUint64(key(userEvent, human[:]), index)
}

func (handler) Name() string { return "provision" }

func (h handler) Tables() []ledger.Table {
	return append(signin.Kinds(h.meter)[0].Handler.Tables(), table)
}

// Expire does nothing, because the handler sets no timers.
func (handler) Expire(ledger.View, ledger.Timer, ledger.Stamp) ledger.Decision {
	return ledger.Decision{}
}

func (h handler) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	if !ev.SignerSystem || ev.Signer.Role != registry.RoleVoter {
		return meter.Refuse(verify.OutcomeUnauthorized, "only a server can record a SCIM request")
	}
	if body, err := kind.DecodeSCIM(ev.Kind, ev.Body); err == nil {
		switch b := body.(type) {
		case *kind.SCIMUserBody:
			return setUser(v, ev, at, b)
		case *kind.SCIMLinkBody:
			return link(v, ev, at, b)
		case *kind.ProfileBody:
			return setProfile(v, ev, b)
		case *kind.SCIMGroupBody:
			return setGroup(v, b)
		case *kind.SCIMMemberBody:
			return h.setMember(v, ev, at, b)
		}
	}
	return meter.Refuse(verify.OutcomeInvalid, "the body is invalid")
}

func conflict() ledger.Decision {
	return meter.Refuse(verify.OutcomeConflict, "a concurrent request changed this user or group")
}

func setUser(v ledger.View, ev *ledger.Event, at ledger.Stamp, b *kind.SCIMUserBody) (d ledger.Decision) {
	u := GetUser(v, b.Human)
	if u == nil {
		u = &User{Created: b.Create}
	}
	holder := UserByName(v, b.UserName)
	if u.Changed >= b.Seen || !holder.IsZero() && holder != b.Human && !GetUser(v, holder).Deleted {
		return conflict()
	}
	env := ledger.RegistryEnv(v, at.Time)
	who, err := registry.ResolveIdentity(env.View, b.Human, env.Index)
	withName := b.Create && len(ev.Addenda) == 2 && v.Active() >= level.Teams // the second has only the name
	switch {
	case len(ev.Addenda) != 1 && !withName:
		return meter.Refuse(verify.OutcomeInvalid, "the event must have one addendum")
	case b.Create: // an inactive user takes a second event, which suspends them
		writes, err := registry.RegisterWithoutKey(env, b.Human, registry.Human)
		if err != nil {
			return ledger.RegistryRefusal(err)
		}
		d = ledger.Decision{Writes: ledger.RegistryWrites(writes...), SetRoles: []ledger.RoleSetBody{{ID: b.Human}}, Bump: ledger.BumpEntities}
	case err != nil || who.Type != registry.Human:
		return meter.Refuse(verify.OutcomeNotFound, "the user is not a registered human")
	case !b.Active && who.Status == registry.Active:
		d, u.Suspended = setStatus(env, registry.KindSuspend, registry.KindSuspended, b.Human, registry.ReasonDeactivated), env.Index
	case b.Active && who.Status == registry.Suspended && who.Since == u.Suspended:
		d = setStatus(env, registry.KindResume, registry.KindResumed, b.Human, "activated through SCIM")
	}
	// A suspension only pauses tokens and sessions, so a reactivation would bring them back.
	if v.Active() >= level.SCIMLinks && !b.Active && !b.Create && d.Outcome.Accepted() {
		for _, id := range append(registry.Joined(env.View, b.Human), b.Human) {
			signin.EndAccess(v, ev, at, id, &d)
			d.Deprovisioned = append(d.Deprovisioned, id)
		}
	}
	d.Writes = append(d.Writes, mark(key(userExternal, u.ExternalID[:], b.Human[:]), false))
	if UserByName(v, u.UserName) == b.Human {
		d.Writes = append(d.Writes, mark(key(userName, u.UserName[:]), false))
	}
	u.UserName, u.ExternalID, u.Active, u.Deleted = b.UserName, b.ExternalID, b.Active, b.Delete
	u.Attributes, u.Index, u.Changed = ev.Addenda[0], env.Index, env.Index
	d.Writes = append(d.Writes,
		set(key(userRow, b.Human[:]), canon.MustMarshal(u)), set(key(userName, u.UserName[:]), b.Human[:]),
		mark(key(userExternal, u.ExternalID[:], b.Human[:]), u.ExternalID != nhi.Digest{}),
		mark(key(liveUser, b.Human[:]), !u.Deleted), mark(eventKey(b.Human, env.Index), true))
	return d
}

// setStatus decides what the authority's identity.suspend or identity.resume would, so that it covers
// every identity of the person. The leaf shows the change to auditors.
func setStatus(env *registry.Env, name, leaf string, human nhi.ID, reason string) ledger.Decision {
	authority, err := registry.ResolveIdentity(env.View, env.AuthorityID, env.Index)
	if err != nil {
		return ledger.RegistryRefusal(err)
	}
	all := registry.Deciders()
	decider := all[slices.IndexFunc(all, func(d registry.Decider) bool { return d.Kind == name })]
	body := canon.MustMarshal(registry.StatusBody{ID: human, Reason: reason})
	d := ledger.RegistryDecision(decider.Decide(env, registry.By{Identity: authority}, body))
	d.Leaves = append(d.Leaves, ledger.SystemLeaf{Kind: leaf, Body: body, Agent: human})
	return d
}

func setGroup(v ledger.View, b *kind.SCIMGroupBody) (d ledger.Decision) {
	if old := GetGroup(v, b.Group); old != nil {
		if old.Changed >= b.Seen {
			return conflict()
		}
		for _, name := range old.Names() {
			d.Writes = append(d.Writes, mark(groupNameKey(name), false))
		}
	}
	if b.Delete {
		d.Writes = append(d.Writes, mark(key(groupRow, b.Group[:]), false))
		v.Scan(table, key(memberByGroup, b.Group[:]), nil, false, func(_, _ []byte) bool {
			d = conflict()
			return false
		})
		return d
	}
	g := &Group{Name: b.Name, ExternalID: b.ExternalID, Changed: v.NextIndex()}
	for _, name := range g.Names() {
		if holder := GroupByName(v, name); !holder.IsZero() && holder != b.Group {
			return conflict()
		}
		d.Writes = append(d.Writes, set(groupNameKey(name), b.Group[:]))
	}
	d.Writes = append(d.Writes, set(key(groupRow, b.Group[:]), canon.MustMarshal(g)))
	return d
}

func (h handler) setMember(v ledger.View, ev *ledger.Event, at ledger.Stamp, b *kind.SCIMMemberBody) (d ledger.Decision) {
	u, g, entry := GetUser(v, b.Human), GetGroup(v, b.Group), people.Get(v, b.Human)
	if u == nil || g == nil || b.Member && u.Deleted || entry.Subject != b.Subject || max(u.Changed, g.Changed, entry.ClaimIndex) >= b.Seen {
		return conflict()
	}
	if b.Subject != (nhi.Digest{}) {
		d = signin.ChangeGroups(h.meter, v, ev, at, b)
	}
	membership := mark(key(memberByGroup, b.Group[:], b.Human[:]), false)
	if b.Member {
		membership = set(membership.Key, canon.MustMarshal(g.Names()))
	}
	u.Changed = v.NextIndex()
	d.Writes = append(d.Writes, membership, mark(key(memberByHuman, b.Human[:], b.Group[:]), b.Member), set(key(userRow, b.Human[:]), canon.MustMarshal(u)))
	return d
}
