package nameapi

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// state is a tenant in one snapshot.
type state struct {
	ledger.View
	snap *ledger.Snapshot
	cfg  *Config
}

const teamType = "team"

// entry returns an object without its name and path.
func (s *state) entry(o object) (names.Entry, bool) {
	switch o.kind {
	case names.Identity:
		who, err := registry.ResolveIdentity(ledger.RegistryView(s.View), o.id, s.NextIndex())
		if err != nil {
			return names.Entry{}, false
		}
		return names.Entry{ID: o.id, Type: who.Type.String(), Status: who.Status.String(), Index: who.Registered}, true
	case names.Account:
		a, ok := meter.LookupAccount(s.View, o.id)
		return names.Entry{ID: o.id, Type: a.Type, Parent: a.Parent, Index: meter.NameIndex(s.View, a)}, ok
	}
	_, since, ok := customer.LookupCustomer(s.View, o.id, versions.Latest)
	return names.Entry{ID: o.id, Index: since}, ok
}

// isCustomerAccount reports whether an account is a customer's own, which usually has its name.
func (s *state) isCustomerAccount(id nhi.ID) bool {
	payer, ok := customer.PayerOf(s.View, id, versions.Latest)
	if !ok {
		return false
	}
	c, _, ok := customer.LookupCustomer(s.View, payer.Customer, versions.Latest)
	return ok && c.Account == id
}

// query collects the objects that one answer depends on. A [names.Directory] of these gives the same
// answer as one of all objects, so the rules for paths and ambiguity exist only there.
type query struct {
	info *cretov1.ReadInfo
	*state
	index  *index
	kind   names.Kind
	access Access

	entries  map[nhi.ID]names.Entry
	searched map[string]bool
	err      error // the first error of any method
}

// add collects an object and, for an account, its ancestors.
func (q *query) add(id nhi.ID) {
	if _, ok := q.entries[id]; ok {
		return
	}
	e, ok := q.entry(object{q.kind, id})
	if !ok {
		return
	}
	r, err := q.index.get(q.state, object{q.kind, id})
	if q.err = cmp.Or(q.err, err); r.name != "" && q.visible(e, r) {
		e.Name = r.name
	}
	if q.kind == names.Account && e.Type == teamType {
		q.addOriginalName(&e)
	}
	q.entries[id] = e
	if !e.Parent.IsZero() {
		q.add(e.Parent)
	}
}

// addOriginalName also gives the entry that name's index. Setup takes a team with any other index
// for one that it has renamed itself.
func (q *query) addOriginalName(e *names.Entry) {
	account, _ := meter.LookupAccount(q.View, e.ID)
	index := meter.OriginalNameIndex(q.View, account)
	if index == e.Index {
		return
	}
	original, err := q.readName(source{object{names.Account, e.ID}, index})
	q.err = cmp.Or(q.err, err)
	e.Index = index
	if e.Name != "" {
		e.OriginalName = original.name
	}
}

func (q *query) visible(e names.Entry, r record) bool {
	switch {
	case q.kind == names.Customer:
		return q.access.Customers
	case q.kind == names.Identity && e.Type != registry.Agent.String() && e.Type != registry.Service.String():
		return q.access.People
	case r.signIn:
		return q.access.People || q.access.Personal
	case q.kind == names.Account:
		return q.access.Customers || !q.isCustomerAccount(e.ID)
	}
	return true
}

// addSimilar collects the objects whose name is similar to the given one.
func (q *query) addSimilar(name string) {
	if q.searched[name] {
		return
	}
	q.searched[name] = true
	for _, key := range names.Skeletons(name) {
		for _, id := range slices.Clone(q.index.similar[skeleton{q.kind, key}]) { // add can drop an erased name
			q.add(id)
		}
	}
}

// addCandidates collects the objects that a name or path can refer to. A name can contain "/", so
// any trailing part of a path can be the account's name.
func (q *query) addCandidates(text string) {
	for more := true; more; _, text, more = strings.Cut(text, "/") {
		if q.addSimilar(text); q.kind != names.Account {
			return
		}
		if id, err := nhi.ParseID(text); err == nil {
			q.add(id)
		}
	}
}

func (q *query) directory() *names.Directory {
	if q.kind == names.Account {
		q.add(q.Tenant().ID)
	}
	entries := slices.SortedFunc(maps.Values(q.entries), func(a, b names.Entry) int { return cmp.Compare(a.Index, b.Index) })
	return names.NewDirectory(q.kind, q.Tenant().ID, entries)
}

// matches returns the objects with a name or path, with revoked identities last.
func (q *query) matches(name string, similar bool) []names.Entry {
	var all []names.Entry
	if similar {
		q.addSimilar(name)
		all = slices.DeleteFunc(q.directory().Entries(), func(e names.Entry) bool { return e.Name == "" || !names.Similar(e.Name, name) })
	} else {
		q.addCandidates(name)
		all = q.directory().AllMatches(name)
	}
	active := slices.DeleteFunc(slices.Clone(all), names.Entry.Revoked)
	return append(active, slices.DeleteFunc(all, func(e names.Entry) bool { return !e.Revoked() })...)
}

// describe returns a directory that can get and label the given objects.
func (q *query) describe(ids []nhi.ID) *names.Directory {
	for _, id := range ids {
		q.add(id)
	}
	d := q.directory()
	for _, id := range ids {
		if e, _ := d.Get(id); e.Name != "" {
			q.addCandidates(cmp.Or(e.Path, e.Name))
		}
	}
	return q.directory()
}
