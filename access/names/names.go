// Package names translates between IDs and the names of accounts, identities and customers.
//
// The log holds only random IDs. A name is stored in an erasable addendum of the event that
// created its subject. Nodes index names in memory (package nameapi), and this package is their
// client. Neither stores a name, so an erased name stops resolving at once.
package names

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// Kind is a type of named object.
type Kind string

// The kinds that have names.
const (
	Account  Kind = "account"
	Identity Kind = "identity"
	Customer Kind = "customer"
)

// Entry is one account, identity or customer.
type Entry struct {
	ID     nhi.ID
	Name   string // empty if there is none or it was erased
	Type   string // account or identity type
	Parent nhi.ID // accounts only
	Path   string // accounts only: "/" for the root, "/team/bot" below it
	Status string // identities only
	Index  uint64 // the event whose addendum holds the name, or else OriginalName

	// OriginalName is set if a tenant admin has renamed a team. It is the name from the team's creation,
	// or from the authority's last rename.
	OriginalName string
}

// Revoked reports whether the entry is a revoked identity.
func (e Entry) Revoked() bool { return e.Status == registry.Revoked.String() }

// String describes the entry in a list of candidates.
func (e Entry) String() string {
	return strings.Join(strings.Fields(e.ID.String()+" "+e.Type+" "+e.Path), " ")
}

// NotFoundError reports that nothing has the given name.
type NotFoundError struct {
	Kind Kind
	Name string
}

func (e *NotFoundError) Error() string {
	return fmt.Sprintf("%s %q is not an id or a known name", e.Kind, e.Name)
}

// AmbiguousError reports that several objects have the given name.
type AmbiguousError struct {
	Kind       Kind
	Name       string
	Candidates []Entry
}

func (e *AmbiguousError) Error() string {
	return fmt.Sprintf("%s name %q is ambiguous: %d matches", e.Kind, e.Name, len(e.Candidates))
}

// Directory holds objects of one kind in a tenant: all of them, or those that one request returned.
type Directory struct {
	Complete bool // it holds every object, so it can answer for any name or ID
	Partial  bool // the caller may see only some of the names

	kind   Kind
	byID   map[nhi.ID]Entry
	byName map[string][]Entry // by name, and accounts by each trailing part of their path
	labels map[nhi.ID]string  // from the server, if the directory is not complete
}

func newDirectory(kind Kind) *Directory {
	return &Directory{kind: kind, byID: make(map[nhi.ID]Entry), byName: make(map[string][]Entry)}
}

// NewDirectory returns a directory of the given entries.
func NewDirectory(kind Kind, tenant nhi.ID, entries []Entry) *Directory {
	d := newDirectory(kind)
	d.Complete = true
	if kind == Account && !slices.ContainsFunc(entries, func(e Entry) bool { return e.ID == tenant }) {
		entries = append(entries, Entry{ID: tenant})
	}
	for _, e := range entries {
		d.byID[e.ID] = e
	}
	for _, e := range entries {
		keys := []string{e.Name}
		if kind == Account {
			keys = d.paths(e, tenant)
			e.Path = keys[len(keys)-1]
			d.byID[e.ID] = e
		}
		for _, key := range keys {
			if key != "" {
				d.byName[key] = append(d.byName[key], e)
			}
		}
	}
	return d
}

// paths returns the ways to write an account, shortest first: "bot", "team/bot", "/team/bot".
// An account without a name appears in a path as its ID.
func (d *Directory) paths(e Entry, root nhi.ID) []string {
	var paths []string
	path := ""
	// The length check ends a cycle, which pages read during an account move can show.
	for ok := true; ok && e.ID != root && len(paths) < len(d.byID); e, ok = d.byID[e.Parent] {
		name := e.Name
		if name == "" {
			name = e.ID.String()
		}
		if path != "" {
			name += "/"
		}
		path = name + path
		paths = append(paths, path)
	}
	return append(paths, "/"+path)
}

// Get returns the entry with the given ID.
func (d *Directory) Get(id nhi.ID) (Entry, bool) {
	e, ok := d.byID[id]
	return e, ok
}

// Entries returns all entries by name, then in order of creation.
func (d *Directory) Entries() []Entry {
	return slices.SortedFunc(maps.Values(d.byID), func(a, b Entry) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Index, b.Index))
	})
}

// Matches returns the entries that a name or path refers to. Revoked identities match only if no
// other identity does, so that a name can be reused.
func (d *Directory) Matches(name string) []Entry {
	all := d.byName[name]
	if active := slices.DeleteFunc(slices.Clone(all), Entry.Revoked); len(active) > 0 {
		return active
	}
	return all
}

// AllMatches is like Matches but always includes revoked identities.
func (d *Directory) AllMatches(name string) []Entry { return d.byName[name] }

// Resolve returns the ID for a name or path, or a *NotFoundError or *AmbiguousError. Text that
// has the form of an ID is always taken as an ID.
func (d *Directory) Resolve(name string) (nhi.ID, error) {
	if id, err := nhi.ParseID(name); err == nil {
		return id, nil
	}
	switch matches := d.Matches(name); len(matches) {
	case 0:
		return nhi.ID{}, &NotFoundError{d.kind, name}
	case 1:
		return matches[0].ID, nil
	default:
		return nhi.ID{}, &AmbiguousError{d.kind, name, matches}
	}
}

// Label returns the first of name, path and ID that Resolve maps back to id.
func (d *Directory) Label(id nhi.ID) string {
	if label := d.labels[id]; label != "" {
		return label
	}
	if e := d.byID[id]; e.Name != "" || e.Path == "/" {
		for _, label := range []string{e.Name, e.Path} {
			if got, err := d.Resolve(label); err == nil && got == id && !strings.ContainsAny(label, "\t\r\n") {
				return label
			}
		}
	}
	return id.String()
}
