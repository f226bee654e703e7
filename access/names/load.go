package names

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// MaxEntries is the largest number of objects of one kind whose names are loaded together.
const MaxEntries = 20_000

const pageSize = 1000

// ErrTooMany reports that a tenant has too many objects of a kind to read all their names.
var ErrTooMany = errors.New("too many entries to look up by name")

// Load reads all names of one kind. It returns ErrTooMany, before reading any name, if there are
// more than limit objects. Use [Lookup] or [Describe] where a few names suffice.
func Load(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, kind Kind, limit int) (*Directory, error) {
	var entries []Entry
	for cursor := ""; ; {
		page, next, err := listPage(ctx, conn, tenant[:], kind, cursor)
		if err != nil {
			return nil, err
		}
		if entries = append(entries, page...); len(entries) > limit {
			return nil, fmt.Errorf("%w: at most %d", ErrTooMany, limit)
		}
		if next == "" || next == cursor {
			break
		}
		cursor = next
	}
	partial, err := Fill(ctx, conn, tenant, kind, entries)
	if err != nil {
		return nil, err
	}
	d := NewDirectory(kind, tenant, entries)
	d.Partial = partial
	return d, nil
}

// Fill sets the names of entries that have an ID and an index. It reports whether the caller may see
// only some names.
func Fill(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, kind Kind, entries []Entry) (partial bool, err error) {
	ids := make([]nhi.ID, len(entries))
	for i, e := range entries {
		ids[i] = e.ID
	}
	d, err := Describe(ctx, conn, tenant, kind, ids)
	if err != nil {
		return false, err
	}
	for i, id := range ids {
		entries[i].Name = d.byID[id].Name
		entries[i].OriginalName = d.byID[id].OriginalName
	}
	return d.Partial, nil
}

// FetchName returns the name that the event at index gave to id, or "" if it was erased or pruned.
func FetchName(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, index uint64, id nhi.ID) (string, error) {
	p, err := Fetch(ctx, conn, tenant[:], index, id[:])
	if c := status.Code(err); c == codes.NotFound || c == codes.OutOfRange {
		return "", nil
	}
	return p.Name, err
}

func listPage(ctx context.Context, conn grpc.ClientConnInterface, tenant []byte, kind Kind, cursor string) (page []Entry, next string, err error) {
	switch kind {
	case Account:
		r, err := cretov1.NewMeterServiceClient(conn).ListAccounts(ctx,
			&cretov1.ListAccountsRequest{Tenant: tenant, PageSize: pageSize, Cursor: cursor})
		for _, a := range r.GetAccounts() {
			page = append(page, Entry{ID: ToID(a.GetId()), Type: a.GetType(), Parent: ToID(a.GetParent()), Index: a.GetCreatedIndex()})
		}
		return page, r.GetNextCursor(), err
	case Identity:
		r, err := cretov1.NewIdentityServiceClient(conn).ListIdentities(ctx,
			&cretov1.ListIdentitiesRequest{Tenant: tenant, PageSize: pageSize, Cursor: cursor})
		for _, i := range r.GetIdentities() {
			page = append(page, Entry{ID: ToID(i.GetId()), Type: i.GetType(), Status: i.GetStatus(), Index: i.GetRegisteredIndex()})
		}
		return page, r.GetNextCursor(), err
	case Customer:
		r, err := cretov1.NewCustomerServiceClient(conn).ListCustomers(ctx,
			&cretov1.ListCustomersRequest{Tenant: tenant, PageSize: pageSize, Cursor: cursor})
		for _, c := range r.GetCustomers() {
			page = append(page, Entry{ID: ToID(c.GetId()), Index: c.GetSinceIndex()})
		}
		return page, r.GetNextCursor(), err
	}
	return nil, "", fmt.Errorf("unknown kind %q", kind)
}

// ToID converts an ID field of an API response. An empty field gives the zero ID.
func ToID(b []byte) (id nhi.ID) {
	copy(id[:], b)
	return id
}
