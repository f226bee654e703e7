package customer

import (
	"errors"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// Errors of queries.
var (
	ErrNotFound = errors.New("customer, plan or subscription does not exist")
	ErrNobody   = errors.New("nobody is known to pay for it")
)

// Resolve returns who pays for what an external id uses, as of an index; versions.Latest asks for now. false: nobody knows the id, see
// ListUnassigned.
func Resolve(v ledger.View, external nhi.Digest, index uint64) (Payer, bool) {
	p, _, ok := externals.At(v, external[:], index)
	if !ok || p.Customer.IsZero() {
		return Payer{}, false
	}
	if p.Subscription.IsZero() { // a customer's id: whatever subscription is charged at its account now
		if at, _, ok := payers.At(v, p.Account[:], index); ok {
			return *at, true
		}
	}
	return Payer{Customer: p.Customer, Subscription: p.Subscription, Account: p.Account}, true
}

// OwnerOf returns whose usage an external id stood for at an index. If it named nobody then, that is the next payer that it named.
func OwnerOf(v ledger.View, external nhi.Digest, index uint64) (p Payer, ok bool) {
	if p, ok = Resolve(v, external, index); !ok {
		externals.Leaves(v, external[:], index, func(later uint64) bool {
			p, ok = Resolve(v, external, later)
			return !ok
		})
	}
	return p, ok
}

// AccountOf returns the account that an external id stands for now: its payer's, or that which keeps what it uses until somebody is known
// to pay. false: nobody knows the id, and it has used nothing of its own.
func AccountOf(v ledger.View, external nhi.Digest) (nhi.ID, bool) {
	if p, ok := Resolve(v, external, versions.Latest); ok {
		return p.Account, true
	}
	if u, ok := rows.Get[Unassigned](v, TableUnassigned, external[:]); ok {
		return u.Account, true
	}
	return nhi.ID{}, false
}

// PayerOf returns who pays for what is charged to an account: whoever pays for it or for the nearest account above.
func PayerOf(v ledger.View, account nhi.ID, index uint64) (Payer, bool) {
	t := AccountTenure(v, account, index)
	return t.Payer, !t.Customer.IsZero()
}

func samePayer(v ledger.View, account nhi.ID, index uint64) bool {
	then, _ := PayerOf(v, account, index)
	now, _ := PayerOf(v, account, versions.Latest)
	return then.Customer == now.Customer
}

// Tenure says who pays for something at an index, nobody if Customer is zero, and since which leaf nothing has changed that.
type Tenure struct {
	Payer
	Since uint64
}

// AccountTenure returns the tenure of an account, where it stood at the index.
func AccountTenure(v ledger.View, account nhi.ID, index uint64) Tenure {
	path, moved, _ := meter.PathAt(v, account, index)
	for _, id := range path {
		if p, since, ok := payers.At(v, id[:], index); ok && !p.Customer.IsZero() {
			return Tenure{*p, max(moved, since)}
		}
	}
	return Tenure{Since: moved}
}

// ExternalTenure returns the tenure of an external id.
func ExternalTenure(v ledger.View, external nhi.Digest, index uint64) (t Tenure) {
	t.Payer, _ = Resolve(v, external, index)
	_, t.Since, _ = externals.At(v, external[:], index)
	return t
}

// UnassignedID is an external id that nobody knows, and what was used under it. Of the zero id: what further ones used together.
type UnassignedID struct {
	External nhi.Digest
	Unassigned
}

// ListUnassigned returns what somebody has to assign, in the order of ids, beginning after the one given (nil = from the start).
func ListUnassigned(v ledger.View, after []byte, limit int) (list []UnassignedID, more bool) {
	v.Scan(TableUnassigned, nil, after, false, func(key, value []byte) bool {
		if len(key) != len(nhi.Digest{}) || string(key) == string(after) {
			return true
		}
		if more = len(list) >= limit; more {
			return false
		}
		list = append(list, UnassignedID{nhi.Digest(key), *rows.Decode[Unassigned](TableUnassigned, key, value)})
		return true
	})
	return list, more
}

// LookupUnassigned returns what is known of an external id that is nobody's yet.
func LookupUnassigned(v ledger.View, external nhi.Digest) (UnassignedID, bool) {
	u, ok := rows.Get[Unassigned](v, TableUnassigned, external[:])
	if !ok {
		return UnassignedID{}, false
	}
	return UnassignedID{external, *u}, true
}

// HeldAccount is an account that a customer pays for because its external id was assigned.
type HeldAccount struct {
	Account nhi.ID
	Held
}

// maxHeld bounds what ListHeld returns.
const maxHeld = 1000

// ListHeld returns the accounts with what a customer used before anybody knew whose it was.
func ListHeld(v ledger.View, customer nhi.ID) (list []HeldAccount) {
	v.Scan(TableHeld, customer[:], nil, false, func(key, value []byte) bool {
		list = append(list, HeldAccount{nhi.ID(key[len(customer):]), *rows.Decode[Held](TableHeld, key, value)})
		return len(list) < maxHeld
	})
	return list
}

// LookupCustomer returns a customer as of an index, and the leaf that says so.
func LookupCustomer(v ledger.View, id nhi.ID, index uint64) (*kind.CustomerBody, uint64, bool) {
	return customers.At(v, id[:], index)
}

// LookupPlan returns a plan as of an index, and the leaf that says so.
func LookupPlan(v ledger.View, name string, index uint64) (*kind.PlanBody, uint64, bool) {
	return plans.At(v, []byte(name), index)
}

// maxLooks bounds how many things one page looks at.
const maxLooks = 10_000

// latest returns one page of the latest versions in a table, of those that row wants, and the id behind which the next page begins; nil
// if there is none. A page may have fewer than limit, or none, with more to come.
func latest[T, R any](v ledger.View, t versions.Table[T], after []byte, limit int, row func(id []byte, since uint64, r *T) (R, bool)) (list []R, next []byte) {
	looks, last := 0, after
	t.List(v, nil, after, func(id []byte, since uint64, r *T) bool {
		if len(list) >= limit || looks >= maxLooks {
			next = last
			return false
		}
		if x, wanted := row(id, since, r); wanted {
			list = append(list, x)
		}
		looks, last = looks+1, id
		return true
	})
	return list, next
}
