package ledger

import (
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi/canon"
)

// reviewKey is the key of a tenant's Review in TableRestore.
const reviewKey = "review"

// Review is a restore or a recovery that no admin of the tenant has confirmed yet. Until one has,
// agents stay stopped, and nothing is pruned, erased or invoiced, because a later hold or change may
// be missing.
type Review struct {
	Since   uint64 `cbor:"1,keyasint"`          // index of the KindTenantRestored leaf
	Changes uint64 `cbor:"2,keyasint,omitzero"` // lost changes that an admin must repeat or drop
}

// Write returns the row of a pending review.
func (r Review) Write() Write {
	return Write{Table: TableRestore, Key: []byte(reviewKey), Value: canon.MustMarshal(r)}
}

// EndReview returns the write that ends the pending review.
func EndReview() Write { return Write{Table: TableRestore, Key: []byte(reviewKey), Delete: true} }

// PendingReview returns the review that the view's tenant waits for.
func PendingReview(v View) (Review, bool) {
	if v.Active() < level.RestoreReviews {
		return Review{}, false
	}
	if r, ok := getRow[Review](v, TableRestore, []byte(reviewKey)); ok {
		return *r, true
	}
	return Review{}, false
}

// AwaitsReview reports whether the view's tenant has a PendingReview.
func AwaitsReview(v View) bool {
	_, pending := PendingReview(v)
	return pending
}
