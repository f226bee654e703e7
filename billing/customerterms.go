package billing

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
)

// setTerms replaces a customer's terms. No delegation allows it, so a workload that manages customers
// cannot grant discounts.
func setTerms(v ledger.View, ev *ledger.Event) ledger.Decision {
	b, err := kind.DecodeTermsBody(ev.Body)
	if err != nil {
		return meter.RefuseBody(err)
	}
	if !byAuthority(ev) && !byPerson(v, ev) {
		return meter.Refuse(verify.OutcomeUnauthorized,
			"setting a customer's terms requires the tenant's authority, or a human with the billing or tenant-admin role and no delegation")
	}
	if _, _, ok := customer.LookupCustomer(v, b.Customer, versions.Latest); !ok {
		return meter.Refuse(verify.OutcomeNotFound, "the customer does not exist")
	}
	var last uint32
	if old := customer.LookupTerms(v, b.Customer, versions.Latest); old != nil {
		last = old.Version
	}
	// A restore can lack a version. The next one is complete without it.
	if b.Version <= last || b.Version > last+1 && !ev.Lost {
		return meter.Refuse(verify.OutcomeConflict, "the customer's terms have changed since they were read; run the command again")
	}
	return ledger.Decision{Writes: []ledger.Write{customer.Terms.Put(b.Customer[:], v.NextIndex(), b)}}
}
