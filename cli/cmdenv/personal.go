package cmdenv

import (
	"context"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/nhi"
	creto "github.com/creto-systems/creto/sdk/go"
)

// NameAddendum is the addendum that holds what somebody or something is called. It can be erased.
func NameAddendum(name string) []creto.EventOption { return (&names.Personal{Name: name}).Addendum() }

// PersonalOf fetches what was kept beside a leaf, if it still is there and the caller may see it. It is held against the digests that
// the event's signer signed.
func PersonalOf(ctx context.Context, cl *creto.Client, tenant []byte, index uint64) (names.Personal, error) {
	p, err := names.Fetch(ctx, cl, tenant, index, nil)
	if c := status.Code(err); c == codes.PermissionDenied || c == codes.NotFound || c == codes.OutOfRange {
		return names.Personal{}, nil
	}
	return p, err
}

// Named is a row of output about an object that can have a name.
type Named interface {
	Identified
	NameKind() names.Kind
}

// WithNames fills in the names of rows, as far as the caller may see them. For each row, at returns
// the leaf that holds the name and the field to set.
func WithNames[T Named](ctx context.Context, env *Env, cl *creto.Client, tenant []byte, rows []T, at func(*T) (leaf Count, into *string)) error {
	if env.Settings.Quiet || len(rows) == 0 {
		return nil
	}
	entries := make([]names.Entry, len(rows))
	for i := range rows {
		id, err := nhi.ParseID(rows[i].QuietID())
		if err != nil {
			return err
		}
		leaf, _ := at(&rows[i])
		entries[i] = names.Entry{ID: id, Index: uint64(leaf)}
	}
	if _, err := names.Fill(ctx, cl, nhi.ID(tenant), rows[0].NameKind(), entries); err != nil && status.Code(err) != codes.PermissionDenied {
		return err
	}
	for i := range rows {
		_, name := at(&rows[i])
		*name = entries[i].Name
	}
	return nil
}

// WithPersonal is like WithNames for all personal data in the addendum.
func WithPersonal[T Identified](ctx context.Context, env *Env, cl *creto.Client, tenant []byte, rows []T, at func(*T) (leaf Count, set func(names.Personal))) error {
	if env.Settings.Quiet {
		return nil // only ids are shown
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(8)
	for i := range rows {
		leaf, set := at(&rows[i])
		id, err := nhi.ParseID(rows[i].QuietID())
		if err != nil {
			return err
		}
		g.Go(func() error {
			p, err := names.Fetch(ctx, cl, tenant, uint64(leaf), id[:])
			set(p)
			if c := status.Code(err); c == codes.NotFound || c == codes.OutOfRange {
				return nil // pruned
			}
			return err
		})
	}
	if err := g.Wait(); status.Code(err) != codes.PermissionDenied {
		return err
	}
	return nil
}
