package cmdenv

import (
	"context"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/names"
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

// WithNames writes into rows what each is called: what stands beside the leaf that at returns. Where the caller may not see it, it stays empty.
func WithNames[T Identified](ctx context.Context, env *Env, cl *creto.Client, tenant []byte, rows []T, at func(*T) (leaf Count, into *string)) error {
	return WithPersonal(ctx, env, cl, tenant, rows, func(row *T) (Count, func(names.Personal)) {
		leaf, into := at(row)
		return leaf, func(p names.Personal) { *into = p.Name }
	})
}

// WithPersonal is withNames for all that stands beside the leaf.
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
