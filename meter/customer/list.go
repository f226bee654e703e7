package customer

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// Version is a subscription's terms, and the leaf that has set them.
type Version struct {
	*Subscription
	Index uint64
}

// History returns the versions of a subscription, the newest first. It is empty for an unknown ID.
func History(v ledger.View, id nhi.ID) (list []Version) {
	subscriptions.Back(v, id[:], versions.Latest, func(s *Subscription, since uint64) bool {
		list = append(list, Version{s, since})
		return true
	})
	return list
}

// SubscriptionsAt returns the subscriptions that have been charged at an account, the newest first.
func SubscriptionsAt(v ledger.View, account nhi.ID) (ids []nhi.ID) {
	payers.Back(v, account[:], versions.Latest, func(p *Payer, _ uint64) bool {
		if !p.Subscription.IsZero() && !slices.Contains(ids, p.Subscription) {
			ids = append(ids, p.Subscription)
		}
		return true
	})
	return ids
}

// FirstIndex returns the leaf that has created a customer.
func FirstIndex(v ledger.View, id nhi.ID) (first uint64) {
	customers.Leaves(v, id[:], 0, func(index uint64) bool {
		first = index
		return false
	})
	return first
}

// EachCustomer calls fn with every customer. Its work is not bounded, so Apply must not call it.
func EachCustomer(v ledger.View, fn func(*kind.CustomerBody)) {
	customers.Each(v, func(_ []byte, _ uint64, b *kind.CustomerBody) { fn(b) })
}

// EachPlan calls fn with the latest version of every plan. Apply must not call it.
func EachPlan(v ledger.View, fn func(*kind.PlanBody)) {
	plans.Each(v, func(_ []byte, _ uint64, b *kind.PlanBody) { fn(b) })
}

// EachSubscription calls fn with the last version of every subscription. Apply must not call it.
func EachSubscription(v ledger.View, fn func(id nhi.ID, last *Subscription)) {
	subscriptions.Each(v, func(id []byte, _ uint64, s *Subscription) { fn(nhi.ID(id), s) })
}
