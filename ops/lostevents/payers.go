package lostevents

import (
	"cmp"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/subaccount"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// payers follows which customer pays for each account through the lost log.
type payers struct {
	view      ledger.View       // of the backup
	parents   map[nhi.ID]nhi.ID // of the accounts that were created or moved after it
	customers map[nhi.ID]nhi.ID // by the accounts that they were given after it
}

func newPayers(view ledger.View) *payers {
	return &payers{view, make(map[nhi.ID]nhi.ID), make(map[nhi.ID]nhi.ID)}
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
	}
	return err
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
