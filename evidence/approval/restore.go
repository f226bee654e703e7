package approval

import (
	"fmt"
	"slices"

	"github.com/creto-systems/creto/evidence/ledgerbody"
	"github.com/creto-systems/creto/oversight/kind"
)

// checkRestores finds the restores that reopened the request. It refuses a grant from before one,
// because the ledger voided that grant.
func (v *verifier) checkRestores() error {
	var grant *record
	for _, r := range v.records {
		b, restore := r.body.(*ledgerbody.Restore)
		switch {
		case restore && r.Index > v.request.Index:
			if grant != nil {
				return fmt.Errorf("%s voids the grant in leaf %d", r, grant.Index)
			}
			r.used, r.reopens, v.restored = true, true, r.Index
			v.summary.Restores = append(v.summary.Restores, Restore{
				Index: r.Index, Recovered: b.How == ledgerbody.Recovered, Cutoff: formatTime(b.Cutoff), Resumed: formatTime(b.Resumed),
			})
		case !isAbout(r.body, v.request.Index):
		case r.Kind == kind.Granted:
			grant = r
		case v.closes(r):
			return nil
		}
	}
	return nil
}

// closes reports whether a leaf about the request leaves it neither pending nor approved.
func (v *verifier) closes(r *record) bool {
	if b, ok := r.body.(*kind.DecideBody); ok {
		result, err := ballotResult(r, ballotIndex(b, v.request.Index))
		return err == nil && result.State == kind.StateWithdrawn
	}
	return slices.Contains([]string{kind.Claim, kind.Cancel, kind.Denied, kind.Expired, kind.Lapsed}, r.Kind)
}

// takeWithRestores is take, with the restores that reopened the request at their places in the log.
func (v *verifier) takeWithRestores(kinds ...string) (found []*record) {
	taken := v.take(kinds...)
	for _, r := range v.records {
		if r.reopens || slices.Contains(taken, r) {
			found = append(found, r)
		}
	}
	return found
}

// voidByRestore discounts the votes that a restore voids. Denials stay.
func (v *verifier) voidByRestore() {
	for _, one := range v.votes {
		if one.choice == kind.Approve || one.choice == kind.BreakGlass {
			one.discount("the cluster was restored afterwards")
		}
	}
}

// lost reports whether the file shows a restore after a leaf. A restore without the backup's keyring
// loses all earlier texts.
func (v *verifier) lost(r *record) (found bool) {
	for _, restore := range v.records {
		if restore.Kind == ledgerbody.KindTenantRestored && restore.Index > r.Index {
			restore.used, found = true, true
		}
	}
	return found
}
