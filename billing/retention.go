package billing

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// billable selects the leaves that can be on a customer's invoice. It runs in Apply.
func billable(v ledger.View) ledger.LeafFilter {
	metered := catalog.Metered(v)
	return func(leaf *verify.Leaf, payload func() []byte) bool {
		if !metered(leaf, payload) {
			return false
		}
		s := Source{Account: leaf.Account}
		switch {
		case leaf.Kind == kind.ExternalUsage:
			ev, err := nhi.DecodeEvent(payload())
			if err != nil {
				return true
			}
			b, err := kind.DecodeExternalUsageBody(ev.Body)
			if err != nil {
				return true
			}
			s = Source{External: b.External}
		case leaf.Account.IsZero() && leaf.Lease != nil:
			s.Lease = leaf.Lease.ID
		}
		who, _ := PayerFor(v, s, leaf.Index)
		return !who.Customer.IsZero()
	}
}
