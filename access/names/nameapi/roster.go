package nameapi

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// tenantKinds can change every profile.
var tenantKinds = []string{ledger.KindTenantStrict, ledger.KindTenantMemberDefault, "access.group_roles", "policy.publish", kind.RenameAccount}

// profileKinds are prefixes. Like the kinds that create names, they change only the objects that they
// mention and the identities joined to those.
var profileKinds = []string{"approver.", "delegation.", ledger.KindRoleSet}

// roster is the part of an index that lists need.
type roster struct {
	names.Roster
	level   uint32
	changed map[object]bool // since the lists were updated
	people  names.People    // who are or were not linked to the provider

	everybody names.People
	addresses names.AddressBook // that anybody has or had
}

// Roster returns a tenant's roster, which includes every acknowledged write.
func (s *Service) Roster(ctx context.Context, tenant nhi.ID) (r names.Roster, err error) {
	err = s.query(ctx, tenant, names.Identity, Access{}, func(q *query) {
		if q.err = q.index.updateRoster(q.state); q.err == nil {
			r = q.index.roster.Roster
			r.Read = q.info
		}
	})
	return r, err
}

// Namesakes returns at least the people without single sign-on whose name or address matches a label,
// and everybody who has a label as an address.
func (s *Service) Namesakes(ctx context.Context, tenant nhi.ID, labels ...string) (ids []nhi.ID, err error) {
	err = s.query(ctx, tenant, names.Identity, Access{}, func(q *query) {
		if q.err = q.index.updateRoster(q.state); q.err == nil {
			ids = append(q.index.roster.people.Match(labels...), q.index.roster.addresses.Match(labels...)...)
		}
	})
	return ids, err
}

// People returns the people who are not revoked, and whose name or address matches a label.
func (s *Service) People(ctx context.Context, tenant nhi.ID, label string) (ids []nhi.ID, err error) {
	err = s.query(ctx, tenant, names.Identity, Access{}, func(q *query) {
		if q.err = q.index.updateRoster(q.state); q.err != nil {
			return
		}
		ids = slices.DeleteFunc(q.index.roster.everybody.Match(label), func(id nhi.ID) bool {
			e, _ := q.entry(object{names.Identity, id})
			return e.Revoked()
		})
	})
	return ids, err
}

// markChanged notes the profiles that an event can have changed.
func (x *index) markChanged(s *state, e *ledger.StoredEvent, mentioned []nhi.ID) {
	if x.roster == nil || slices.Contains(tenantKinds, e.Leaf.Kind) {
		x.roster = nil
		return
	}
	for _, id := range append(mentioned, e.Leaf.Agent) {
		x.roster.changed[object{names.Account, id}] = true
		for _, same := range append(registry.Joined(ledger.RegistryView(s.View), id), id) {
			x.roster.changed[object{names.Identity, same}] = true
		}
	}
}

// updateRoster reads the changed profiles. It runs after update, and outlasts a canceled request.
func (x *index) updateRoster(s *state) error {
	// The steps of an erasure write no leaf, so nothing is reused while one runs.
	erasing, err := s.snap.EraseDue(s.Tenant())
	if err != nil {
		return err
	}
	if x.roster == nil || x.roster.level != s.Active() || len(erasing) > 0 {
		x.roster = &roster{level: s.Active(), changed: make(map[object]bool)}
		for _, from := range s.objects() {
			x.roster.changed[from.object] = true
		}
	}
	r, fresh := x.roster, make(map[names.Kind][]*names.Profile)
	for o := range r.changed {
		if p, err := x.readProfile(s, o); err != nil {
			return err
		} else if p != nil {
			fresh[o.kind] = append(fresh[o.kind], p)
		}
	}
	r.ByID = replace(r.ByID, fresh[names.Identity], byID)
	r.ByName = replace(r.ByName, fresh[names.Identity], byName)
	r.Accounts = replace(r.Accounts, fresh[names.Account], byName)
	r.changed = make(map[object]bool)
	return nil
}

// readProfile returns nil if there is no such object.
func (x *index) readProfile(s *state, o object) (*names.Profile, error) {
	e, ok := s.entry(o)
	named, err := x.get(s, o)
	if err != nil || !ok || o == (object{names.Account, s.Tenant().ID}) {
		return nil, err
	}
	p := &names.Profile{ID: o.id, Type: e.Type, Name: named.name, Lower: strings.ToLower(named.name), SignIn: named.signIn, Ended: e.Revoked()}
	if o.kind == names.Account {
		return p, nil
	}
	err = s.cfg.Describe(s.snap, s.View, p)
	if p.Person != nil {
		x.roster.everybody.Add(p.ID, p.Person.GetName(), p.Person.GetEmail())
		x.roster.addresses.Add(p.ID, p.Addresses...)
	}
	if p.Person != nil && !p.Person.GetSso() {
		x.roster.people.Add(p.ID, p.Person.GetName(), p.Person.GetEmail())
	}
	return p, err
}

// replace returns a copy of a sorted list with fresh profiles. A profile keeps its place, because only
// an erasure or a rename changes a name, and those discard the lists.
func replace(list, fresh []*names.Profile, order func(a, b *names.Profile) int) []*names.Profile {
	list = slices.Clone(list)
	slices.SortFunc(fresh, order) // so that the first build only appends
	for _, p := range fresh {
		if i, found := slices.BinarySearchFunc(list, p, order); found {
			list[i] = p
		} else {
			list = slices.Insert(list, i, p)
		}
	}
	return list
}

func byID(a, b *names.Profile) int { return bytes.Compare(a.ID[:], b.ID[:]) }

func byName(a, b *names.Profile) int {
	const last = "\xff" // above all UTF-8
	return cmp.Or(cmp.Compare(cmp.Or(a.Lower, last), cmp.Or(b.Lower, last)), byID(a, b))
}
