// Package accesslist lists who has access to a tenant: the holders of roles, approvers, read tokens, API keys
// and "always" grants, each with its maker and its last recorded use.
//
// A list follows from the log before an index, so any node can compute it again for a past time. Its work is
// not bounded, so Apply must not call this package. Its texts are part of the control record.
package accesslist

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/access/authn"
	"github.com/creto-systems/creto/access/signin"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/control"
	"github.com/creto-systems/creto/oversight/kind"
)

// Moment is the time of a list.
type Moment struct {
	At  int64  // ns
	End uint64 // the first event that the list does not show

	current bool // the list can also use state that has no history
}

// Now returns the present moment of a view.
func Now(v ledger.View, now int64) Moment { return Moment{At: now, End: v.NextIndex(), current: true} }

// Before returns the moment just before a past time.
func Before(log *ledger.Snapshot, v ledger.View, at int64) (Moment, error) {
	// Of the kinds that end access, only this one can have left the nodes.
	end, err := log.IndexOfKindsAt(v.Tenant().Slot, at, []string{kind.RevokeStanding})
	return Moment{At: at, End: end}, err
}

// types is the order of a list.
var types = []string{control.AdminAccess, control.ApproverAccess, control.RoleAccess, control.TokenAccess, control.KeyAccess, control.GrantAccess}

type lister struct {
	Moment
	view     ledger.View
	settings *settings
}

// List returns the rows of a moment, sorted by type and then by age. AddLastUse completes them.
func List(v ledger.View, m Moment) ([]*control.Access, error) {
	if m.End == 0 {
		return nil, nil
	}
	l := &lister{Moment: m, view: v, settings: readSettings(v, m.End)}
	claimed := l.claims()
	approvers, err := l.approvers(membersOf(claimed, l.settings.assigned))
	if err != nil {
		return nil, err
	}
	keys, err := l.apiKeys()
	if err != nil {
		return nil, err
	}
	list := slices.Concat(l.authority(), l.roleHolders(membersOf(claimed)), l.signUps(), approvers, l.readTokens(), keys, l.grants())
	slices.SortFunc(list, func(a, b *control.Access) int {
		return cmp.Or(cmp.Compare(slices.Index(types, a.Type), slices.Index(types, b.Type)),
			cmp.Compare(a.Event, b.Event), bytes.Compare(a.Holder[:], b.Holder[:]), bytes.Compare(a.Team[:], b.Team[:]),
			cmp.Compare(a.Detail, b.Detail), cmp.Compare(a.ID, b.ID))
	})
	return list, nil
}

// WithLastUse is List followed by AddLastUse.
func WithLastUse(ctx context.Context, log *ledger.Snapshot, v ledger.View, m Moment) ([]*control.Access, error) {
	list, err := List(v, m)
	if err != nil {
		return nil, err
	}
	return list, AddLastUse(ctx, log, v, m, list)
}

// SeenBy returns the read tokens and API keys that a person has made under any of their identities. Only the
// maker is shown a secret.
func SeenBy(v ledger.View, m Moment, person nhi.ID) ([]*control.Access, error) {
	list, err := List(v, m)
	makers := append(registry.Joined(ledger.RegistryView(v), person), person)
	return slices.DeleteFunc(list, func(a *control.Access) bool {
		return a.Type != control.TokenAccess && a.Type != control.KeyAccess || !slices.Contains(makers, a.Maker)
	}), err
}

// statusOf returns the status that an identity gives its access, or "" if it has ended.
func (l *lister) statusOf(id nhi.ID) string {
	switch who, err := registry.ResolveIdentity(ledger.RegistryView(l.view), id, l.End-1); {
	case err != nil || who.Status == registry.Revoked:
		return ""
	case who.Status == registry.Suspended:
		return control.AccessSuspended
	}
	return control.AccessActive
}

// readTokens replays the log, because the state has only the present tokens.
func (l *lister) readTokens() (list []*control.Access) {
	tokens := make(map[nhi.Digest]ledger.ReadTokenInfo)
	for _, t := range ledger.ReadTokens(l.view) {
		if t.Added == 0 {
			tokens[t.ID] = t
		}
	}
	var indexes []uint64
	for _, name := range []string{ledger.KindReadTokenAdd, ledger.KindReadTokenRemove, ledger.KindReadTokenRevoked} {
		indexes = append(indexes, ledger.IndexesOfKind(l.view, name, 0, math.MaxInt)...)
	}
	slices.Sort(indexes)
	added := make(map[nhi.Digest]bool)
	for _, index := range indexes {
		leaf, ok := l.view.Leaf(index)
		if !ok || !leaf.Outcome.Code.Accepted() {
			continue
		}
		b := readTokenBody(leaf)
		isAdd := leaf.Kind == ledger.KindReadTokenAdd
		switch {
		case index < l.End && isAdd:
			tokens[b.Token] = ledger.ReadTokenInfo{ID: b.Token, Roles: b.RoleSet(), Added: index, Expires: b.Expires}
		case index < l.End:
			delete(tokens, b.Token)
		case !isAdd && !added[b.Token]: // it was created with the tenant, and removed later
			tokens[b.Token] = ledger.ReadTokenInfo{ID: b.Token, Roles: b.RoleSet()}
		}
		added[b.Token] = true
	}
	for _, t := range tokens {
		if t.Expires != 0 && t.Expires <= l.At {
			continue
		}
		row := &control.Access{
			Type: control.TokenAccess, Status: l.tokenStatus(t), ID: hex.EncodeToString(t.ID[:]), Detail: t.Roles.String(),
			Maker: t.Maker(l.view), Event: t.Added, Expires: t.Expires,
		}
		if leaf, ok := l.view.Leaf(t.Added); ok {
			row.Made = leaf.Time
		}
		list = append(list, row)
	}
	return list
}

// readTokenBody decodes what Apply has accepted, so it cannot fail.
func readTokenBody(leaf ledger.Recorded) *ledger.ReadTokenBody {
	b := new(ledger.ReadTokenBody)
	if leaf.Kind == ledger.KindReadTokenRevoked {
		var revoked ledger.ReadTokenRevokedBody
		_ = canon.Unmarshal(leaf.Event, &revoked)
		b.Token = revoked.Token
	} else if ev, err := nhi.DecodeEvent(leaf.Event); err == nil {
		_ = canon.Unmarshal(ev.Body, b)
	}
	return b
}

// tokenStatus follows authn.ReadTokenRoles. The refusals of an identity provider have no history, so a past
// list can call a token active that was suspended, but never the reverse.
func (l *lister) tokenStatus(t ledger.ReadTokenInfo) string {
	maker := t.Maker(l.view)
	switch {
	case l.current:
		return currentStatus(l.view, t)
	case maker == l.view.Tenant().AuthorityID, l.view.Active() < level.AccessList, l.At <= ledger.RaisedAt(l.view, level.AccessList):
		return control.AccessActive
	case l.statusOf(maker) != control.AccessActive:
		return control.AccessSuspended
	case !l.settings.admins[maker]:
		return control.AccessLimited
	}
	return control.AccessActive
}

func currentStatus(v ledger.View, t ledger.ReadTokenInfo) string {
	switch authn.ReadTokenRoles(v, t, signin.RolesOf) {
	case t.Roles:
		return control.AccessActive
	case 0:
		return control.AccessSuspended
	}
	return control.AccessLimited
}

// apiKeys omits the short-lived tokens of logins, workloads and sandboxes.
func (l *lister) apiKeys() (list []*control.Access, _ error) {
	identities := ledger.RegistryView(l.view)
	for _, t := range registry.ListTokens(identities, nhi.Digest{}, math.MaxInt, l.End-1) {
		if t.Live(l.At) != nil {
			continue
		}
		validity, err := authn.ValidityOf(identities, t, l.End-1, l.At)
		if err != nil {
			return nil, err
		}
		row := &control.Access{
			Type: control.KeyAccess, Status: control.AccessActive, Holder: t.Agent, ID: hex.EncodeToString(t.ID[:]),
			Detail: strings.Join(t.Actions, ", "), Event: t.Created, Expires: t.Until,
		}
		switch {
		case l.statusOf(t.Agent) == "":
			continue
		case t.EndedBy != 0 && l.view.Active() >= level.AccessList:
			row.Status = control.AccessReplaced
		case validity.Status == authn.Live:
		case validity.Status == authn.Suspended:
			row.Status = control.AccessSuspended
		default: // without a delegation, it can still read its agent's own history
			row.Status = control.AccessLimited
		}
		if leaf, ok := l.view.Leaf(t.Created); ok {
			row.Maker, row.Made = leaf.Agent, leaf.Time
		}
		list = append(list, row)
	}
	return list, nil
}

// grants omits a grant's command, which is erasable.
func (l *lister) grants() (list []*control.Access) {
	var grants []*oversight.StandingGrant
	l.view.Scan(oversight.TableStanding, nil, nil, false, func(key, value []byte) bool {
		g := rows.Decode[oversight.StandingGrant](oversight.TableStanding, key, value)
		if g.Terms.Always && g.End <= l.At && g.ID < l.End && (g.Revoked == 0 || g.Revoked >= l.End) {
			grants = append(grants, g)
		}
		return true
	})
	for _, g := range grants {
		row := &control.Access{
			Type: control.GrantAccess, Status: l.statusOf(g.Human), Holder: g.Human, ID: strconv.FormatUint(g.ID, 10),
			Detail: g.Terms.Operation, Maker: g.Human, Made: g.End, Event: g.ID,
		}
		if row.Status == "" {
			continue
		}
		if restore, suspended := g.SuspendedBy(l.view); suspended && restore.Index < l.End {
			row.Status = control.AccessSuspended
		}
		list = append(list, row)
	}
	return list
}
