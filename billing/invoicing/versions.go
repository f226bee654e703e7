package invoicing

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// BookVersions are the versions of one price book.
type BookVersions struct {
	active   []*cretov1.PriceBook // in the order in which they take effect
	proposed []*cretov1.PriceBook // oldest first
}

// ListBookVersions returns the versions of the price book with an ID.
func ListBookVersions(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, id string) (*BookVersions, error) {
	v := new(BookVersions)
	req := &cretov1.ListBooksRequest{Tenant: tenant[:], PageSize: 1000}
	for b, err := range paging.Items(ctx, cretov1.NewBillingServiceClient(conn).ListBooks, req, (*cretov1.ListBooksResponse).GetBooks) {
		if err != nil {
			return nil, err
		}
		switch {
		case b.GetId() != id:
		case b.ActivatedIndex != nil:
			v.active = append(v.active, b)
		default:
			v.proposed = append(v.proposed, b)
		}
	}
	slices.SortFunc(v.active, func(a, b *cretov1.PriceBook) int {
		return cmp.Or(cmp.Compare(a.GetEffectiveNs(), b.GetEffectiveNs()), cmp.Compare(a.GetActivatedIndex(), b.GetActivatedIndex()))
	})
	slices.SortFunc(v.proposed, func(a, b *cretov1.PriceBook) int { return cmp.Compare(a.GetProposedIndex(), b.GetProposedIndex()) })
	return v, nil
}

// At returns the version in force at a time, or nil. A new version with that effective time replaces it.
func (v *BookVersions) At(ns int64) *cretov1.PriceBook {
	for _, b := range slices.Backward(v.active) {
		if b.GetEffectiveNs() <= ns {
			return b
		}
	}
	return nil
}

// After returns the next version that takes effect after a time, or nil.
func (v *BookVersions) After(ns int64) *cretov1.PriceBook {
	for _, b := range v.active {
		if b.GetEffectiveNs() > ns {
			return v.At(b.GetEffectiveNs())
		}
	}
	return nil
}

// PendingAfter returns the newest unapproved version that was proposed after another, or nil. One
// without its text withdraws those before it, and does not count itself.
func (v *BookVersions) PendingAfter(other *cretov1.PriceBook) *cretov1.PriceBook {
	if n := len(v.proposed); n > 0 && v.proposed[n-1].GetStored() && v.proposed[n-1].GetProposedIndex() > other.GetProposedIndex() {
		return v.proposed[n-1]
	}
	return nil
}
