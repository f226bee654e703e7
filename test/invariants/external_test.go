package invariants

import (
	"testing"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/test/lane"
)

// Usage under ids of other systems counts in the same quotas as any other, whether anybody knows the id or not.
func TestExternalUsageCountsInQuotas(t *testing.T) {
	lane.Volume(t)
	w := newWorldAt(t, ledger.SupportedLevel, nil)
	w.Accepted(w.submit(w.Event(w.Authority, kind.Set, kind.QuotaBody{Account: w.Tenant, Meter: "req", Period: kind.Total, Limit: 10, Mode: kind.Block})))
	id := kind.External(w.Tenant, kind.ExternalSubscription, "sub_1")
	tell := func(id nhi.Digest, n uint64, happened bool) ledger.EventResult {
		body := kind.ExternalUsageBody{External: id, Quantities: map[string]uint64{"req": n, "tok": 5}, Happened: happened}
		return w.submit(w.Under(w.link, w.agent, kind.ExternalUsage, w.Tenant, body))
	}
	use := func(id nhi.Digest, n uint64) ledger.EventResult { return tell(id, n, false) }
	w.Accepted(use(id, 4))
	w.Accepted(use(kind.External(w.Tenant, kind.ExternalCustomer, "sub_1"), 1))
	w.Want(verify.OutcomeQuotaExhausted, use(id, 6))
	customer, subscription := ledgertest.ID("customer"), ledgertest.ID("subscription")
	w.Accepted(w.submit(w.Event(w.Authority, kind.CustomerSet, kind.CustomerBody{ID: customer, Account: w.account, Currency: "EUR"})))
	w.Accepted(w.submit(w.Event(w.Authority, kind.PlanSet, kind.PlanBody{Name: "p", Version: 1, Currency: "EUR", Months: 1})))
	w.Accepted(w.submit(w.Event(w.Authority, kind.SubscriptionSet, kind.SubscriptionBody{
		ID: subscription, Customer: customer, Plan: "p", External: id, Change: kind.ChangeNow,
	})))
	w.Accepted(use(id, 4))
	w.Want(verify.OutcomeQuotaExhausted, use(id, 2))
	w.Accepted(tell(id, 7, true)) // one within the quota, six over it
	w.Want(verify.OutcomeQuotaExhausted, use(id, 1))
	w.Accepted(w.submit(w.Under(w.link, w.agent, kind.Usage, w.account, kind.UsageBody{Quantities: []verify.Quantity{{Meter: "req", N: 1}}, Happened: true})))
	w.Seal()
	r, err := w.check()
	if err != nil {
		t.Error(err)
	}
	if r.Counters < 3 {
		t.Errorf("looked at too little: %s", r)
	}
}
