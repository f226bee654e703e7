package manifest

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// place is an account's parent and name.
type place struct {
	parent nhi.ID
	name   string
	former bool // an admin has since renamed the account
}

// placesOf returns the accounts at each place. hidden is true if the caller may not read all names.
func placesOf(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, accounts map[nhi.ID]*cretov1.Account) (_ map[place][]nhi.ID, hidden bool, err error) {
	var entries []names.Entry
	for id, a := range accounts {
		if id != tenant {
			entries = append(entries, names.Entry{ID: id, Parent: names.ToID(a.GetParent()), Index: a.GetCreatedIndex()})
		}
	}
	slices.SortFunc(entries, func(a, b names.Entry) int { return cmp.Compare(a.Index, b.Index) })
	if hidden, err = names.Fill(ctx, conn, tenant, names.Account, entries); status.Code(err) == codes.PermissionDenied {
		hidden = true
	} else if err != nil {
		return nil, false, fmt.Errorf("read the accounts' names: %w", err)
	}
	places := make(map[place][]nhi.ID)
	for _, e := range entries {
		at := place{parent: e.Parent, name: e.Name}
		places[at] = append(places[at], e.ID)
		if e.OriginalName != "" && e.OriginalName != e.Name {
			places[place{e.Parent, e.OriginalName, true}] = []nhi.ID{e.ID}
		}
	}
	return places, hidden, nil
}

// findAccounts adds to spec.IDs the existing account at each path for which IDsFile names none.
func (p *Plan) findAccounts(ctx context.Context, cfg Config, spec *Manifest, current map[nhi.ID]*cretov1.Account) error {
	missing := slices.DeleteFunc(slices.Sorted(maps.Keys(spec.Accounts)), func(name string) bool { return current[spec.IDs[name]] != nil })
	if len(missing) == 0 {
		return nil
	}
	places, hidden, err := placesOf(ctx, cfg.Conn, cfg.Tenant, current)
	if err != nil {
		return err
	}
	taken := map[nhi.ID]bool{cfg.Tenant: true}
	for name := range spec.Accounts {
		taken[spec.IDs[name]] = true
	}
	for _, name := range missing { // parents come first
		parent := cfg.Tenant
		if up := path.Dir(name); up != "." {
			parent = spec.IDs[up]
		}
		found := places[place{parent: parent, name: path.Base(name)}]
		if id, err := nhi.ParseID(path.Base(name)); err == nil && current[id] != nil { // as Export writes it
			found = []nhi.ID{id}
		}
		found = slices.DeleteFunc(slices.Clone(found), func(id nhi.ID) bool { return taken[id] })
		found = prefer(found, func(id nhi.ID) bool { return (current[id].GetClosedIndex() != 0) == spec.Accounts[name].Closed })
		renamed := places[place{parent, path.Base(name), true}]
		switch {
		case len(found) > 1:
			return fmt.Errorf("account %s: the ledger has %d accounts with this path (%s); add the line \"%s: ID\" to %s",
				name, len(found), strings.Join(mapSlice(found, nhi.ID.String), ", "), name, IDsFile)
		case len(found) == 1:
			spec.IDs[name], taken[found[0]] = found[0], true
		case len(renamed) > 0 && !taken[renamed[0]] && current[renamed[0]].GetClosedIndex() == 0:
			return fmt.Errorf("account %s: an admin has renamed this team; write the name that the console's Teams page shows, or add the line \"%s: %s\" to %s",
				name, name, renamed[0], IDsFile)
		case hidden && len(places[place{parent: parent}]) > 0:
			p.Warnings = append(p.Warnings, fmt.Sprintf("account %s may exist already, but your role cannot read its name; if so, add its ID to %s", name, IDsFile))
		}
	}
	return nil
}

// prefer returns the IDs that match, or all if none does.
func prefer(ids []nhi.ID, match func(nhi.ID) bool) []nhi.ID {
	if !slices.ContainsFunc(ids, match) {
		return ids
	}
	return slices.DeleteFunc(ids, func(id nhi.ID) bool { return !match(id) })
}

// pathNames returns the name of each account that a path can identify by it.
func (spec *Manifest) pathNames(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, current map[nhi.ID]*cretov1.Account) (map[nhi.ID]string, error) {
	places, hidden, err := placesOf(ctx, conn, tenant, current)
	if hidden {
		spec.Warnings = append(spec.Warnings, "some accounts are named by ID, because your role cannot read their names")
	}
	named := make(map[nhi.ID]string)
	for at, ids := range places {
		_, notID := nhi.ParseID(at.name)
		if len(ids) == 1 && !at.former && notID != nil && at.name != "" && !strings.HasPrefix(at.name, ".") && !strings.Contains(at.name, "/") {
			named[ids[0]] = at.name
		}
	}
	return named, err
}
