package lostevents

import (
	"encoding/json"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/customer"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight/display"
)

// Names reads the names of a tenant's identities and accounts from a backup. The archive has none.
type Names struct {
	snap    *ledger.Snapshot
	view    ledger.View
	keys    keyring.KEK
	byIndex map[uint64]string
}

// NewNames returns the names in a view of snap. Its methods must run under ledger.Guard.
func NewNames(snap *ledger.Snapshot, view ledger.View, keys keyring.KEK) *Names {
	return &Names{snap, view, keys, make(map[uint64]string)}
}

// Identity returns an identity's name, which can be empty, and whether the backup has the identity.
func (n *Names) Identity(id nhi.ID) (name string, ok bool) {
	who, err := registry.ResolveIdentity(ledger.RegistryView(n.view), id, n.view.NextIndex())
	if err != nil {
		return "", false
	}
	return n.at(who.Registered), true
}

// Account is like Identity for an account. The root account's name is "/".
func (n *Names) Account(id nhi.ID) (name string, ok bool) {
	if id == n.view.Tenant().ID {
		return "/", true
	}
	account, ok := meter.LookupAccount(n.view, id)
	if !ok {
		return "", false
	}
	return n.at(meter.NameIndex(n.view, account)), true
}

// Customer returns a customer's name, or "" if the backup has none.
func (n *Names) Customer(id nhi.ID) string {
	if _, since, ok := customer.LookupCustomer(n.view, id, versions.Latest); ok {
		return n.at(since)
	}
	return ""
}

// at returns the name in an event's addenda, or "" if it cannot be decrypted.
func (n *Names) at(index uint64) string {
	if name, ok := n.byIndex[index]; ok {
		return name
	}
	var personal names.Personal
	sealed, _ := n.snap.Addenda(n.view.Tenant().Slot, index)
	for _, one := range sealed {
		addendum, err := keyring.OpenAddendum(n.keys, n.snap.LedgerID(), n.view.Tenant().ID, one)
		if err == nil && json.Unmarshal(addendum.Data, &personal) == nil {
			break
		}
	}
	n.byIndex[index] = personal.Name
	return personal.Name
}

// Label returns "NAME (ID)" for a terminal, or the ID if the name is empty.
func Label(name, id string) string {
	if name == "" {
		return id
	}
	return display.Line(name) + " (" + id + ")"
}
