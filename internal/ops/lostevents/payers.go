package lostevents

import (
	"cmp"

	"github.com/creto-systems/creto/internal/subaccount"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// leaseIndexMask takes the index of its leaf from a lease's ID.
const leaseIndexMask = 1<<53 - 1

// payers follows which customer pays for each account through the lost log.
type payers struct {
	view      ledger.View       // of the backup
	parents   map[nhi.ID]nhi.ID // of the accounts that were created or moved after it
	customers map[nhi.ID]nhi.ID // by the accounts that they were given after it
	leases    map[uint64]nhi.ID // accounts, by the index of a later reservation
}

func newPayers(view ledger.View) *payers {
	return &payers{view, make(map[nhi.ID]nhi.ID), make(map[nhi.ID]nhi.ID), make(map[uint64]nhi.ID)}
}

// add notes an accepted event.
func (p *payers) add(leaf *verify.Leaf, body []byte) (err error) {
	root := p.view.Tenant().ID
	switch leaf.Kind {
	case kind.Account, subaccount.KindCreate:
		var b kind.AccountBody
		err = canon.Unmarshal(body, &b)
		p.parents[b.ID] = cmp.Or(b.Parent, root)
	case kind.MoveAccount:
		var b kind.MoveAccountBody
		err = canon.Unmarshal(body, &b)
		p.parents[b.Account] = cmp.Or(b.Parent, root)
	case kind.CustomerSet:
		var b kind.CustomerBody
		err = canon.Unmarshal(body, &b)
		p.customers[b.Account] = b.ID
	case kind.SubscriptionSet:
		var b kind.SubscriptionBody
		if err = canon.Unmarshal(body, &b); !b.Account.IsZero() && !b.Customer.IsZero() {
			p.customers[b.Account] = b.Customer
		}
	case kind.Reserve:
		p.leases[leaf.Index] = leaf.Account
	}
	return err
}

// accountOf returns the account that a leaf charged, unless it names an external ID.
func (p *payers) accountOf(leaf *verify.Leaf) nhi.ID {
	if leaf.Lease == nil {
		return leaf.Account
	}
	if lease, ok := meter.LookupLease(p.view, leaf.Lease.ID); ok {
		return lease.Account
	}
	return cmp.Or(p.leases[leaf.Lease.ID&leaseIndexMask], leaf.Account)
}

// of returns the customer who pays for an account now, or zero.
func (p *payers) of(account nhi.ID) nhi.ID {
	for depth := 0; !account.IsZero() && depth <= meter.MaxDepth; depth++ {
		if who, ok := p.customers[account]; ok {
			return who
		}
		if own, _, ok := versions.Table[customer.Payer](customer.TablePayer).At(p.view, account[:], versions.Latest); ok && !own.Customer.IsZero() {
			return own.Customer
		}
		before, _ := meter.LookupAccount(p.view, account)
		account = cmp.Or(p.parents[account], before.Parent)
	}
	return nhi.ID{}
}
