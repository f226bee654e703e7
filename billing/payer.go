package billing

import (
	"cmp"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// Source is where usage comes from: an account, an external id that it names, or a lease.
type Source struct {
	Account  nhi.ID
	External nhi.Digest
	Last     uint64 // leaf of its usage; 0 = the period's last
	Lease    uint64
}

// Trial is a time in which usage costs nothing; zero: there was none.
type Trial struct{ Start, End int64 }

// maxTenures bounds how far PayerFor looks back from now for the first who has paid.
const maxTenures = 32

// PayerFor returns who pays for what a source has used up to its last leaf, but for what was used in a trial, in a period that ends with
// another leaf. It is whoever paid then, so the answer is the same whenever and for whichever period it is asked. What nobody paid for then is
// paid for by the first who has since: so what an unknown id used is billed, even if it is assigned after the period.
func PayerFor(v ledger.View, s Source, end uint64) (who customer.Tenure, free Trial) {
	if s.Lease != 0 {
		l, ok := meter.LookupLease(v, s.Lease)
		if !ok {
			return who, free
		}
		s.Account = l.Account
	}
	look := func(index uint64) customer.Tenure {
		if s.External != (nhi.Digest{}) {
			return customer.ExternalTenure(v, s.External, index)
		}
		return customer.AccountTenure(v, s.Account, index)
	}
	last := min(cmp.Or(s.Last, end), end)
	if who = look(last); who.Customer.IsZero() {
		for t, n := look(versions.Latest), 0; t.Since > last && n < maxTenures; t, n = look(t.Since-1), n+1 {
			if !t.Customer.IsZero() && t.Customer != who.Customer {
				who.Payer = t.Payer
			}
		}
	}
	if who.Customer.IsZero() {
		return who, free
	}
	if who.Subscription.IsZero() { // the next one may have started, with its trial, before it was created
		account := s.Account
		if s.External != (nhi.Digest{}) {
			account = who.Account
		}
		for t, n := customer.AccountTenure(v, account, versions.Latest), 0; t.Since > last && n < maxTenures; t, n = customer.AccountTenure(v, account, t.Since-1), n+1 {
			if t.Customer == who.Customer && !t.Subscription.IsZero() {
				who.Subscription = t.Subscription
			}
		}
	}
	if t, _, known := customer.InForce(v, who.Subscription, versions.Latest, Forever); known && t.TrialEnd != 0 {
		free = Trial{t.Start, t.TrialEnd}
	}
	return who, free
}
