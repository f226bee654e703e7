package names

import (
	"context"
	"slices"
	"unicode/utf8"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// MaxNameBytes is the length of the longest name or path that NameService looks up.
const MaxNameBytes = 4096

// Lookup returns a directory that can resolve one name or path.
func Lookup(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, kind Kind, name string) (*Directory, error) {
	return lookup(ctx, conn, tenant, kind, name, false)
}

func lookup(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, kind Kind, name string, similar bool) (*Directory, error) {
	d := newDirectory(kind)
	if name == "" || len(name) > MaxNameBytes || !utf8.ValidString(name) {
		return d, nil
	}
	r, err := cretov1.NewNameServiceClient(conn).LookupName(ctx,
		&cretov1.LookupNameRequest{Tenant: tenant[:], Kind: string(kind), Name: name, Similar: similar})
	if err != nil {
		return nil, err
	}
	d.Partial = r.GetPartial()
	for _, m := range r.GetMatches() {
		e := entryOf(m)
		d.byID[e.ID], d.byName[name] = e, append(d.byName[name], e)
	}
	return d, nil
}

// Describe returns a directory that can get and label the given IDs.
func Describe(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, kind Kind, ids []nhi.ID) (*Directory, error) {
	d := newDirectory(kind)
	d.labels = make(map[nhi.ID]string)
	for page := range slices.Chunk(ids, pageSize) {
		req := &cretov1.GetNamesRequest{Tenant: tenant[:], Kind: string(kind)}
		for i := range page {
			req.Ids = append(req.Ids, page[i][:])
		}
		r, err := cretov1.NewNameServiceClient(conn).GetNames(ctx, req)
		if err != nil {
			return nil, err
		}
		d.Partial = r.GetPartial()
		for _, m := range r.GetObjects() {
			e := entryOf(m)
			d.byID[e.ID], d.labels[e.ID] = e, m.GetLabel()
		}
	}
	return d, nil
}

func entryOf(m *cretov1.NamedObject) Entry {
	return Entry{
		ID: ToID(m.GetId()), Name: m.GetName(), Type: m.GetType(), Status: m.GetStatus(),
		Parent: ToID(m.GetParent()), Path: m.GetPath(), Index: m.GetIndex(), OriginalName: m.GetOriginalName(),
	}
}
