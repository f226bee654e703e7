package stripe

import (
	"encoding/binary"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
)

// The tables of what is between a tenant and Stripe. Those with an index are kept in versions.
const (
	TableOutbox      ledger.Table = 0x68 // one zero byte → Outbox
	TableConnection  ledger.Table = 0x69 // connectionKey ‖ 0 ‖ index → body of stripe.set
	TableLink        ledger.Table = 0x6a // customer ‖ 0 ‖ index → body of stripe.customer
	TableName        ledger.Table = 0x6b // id of a customer at Stripe → customer; id of a PaymentIntent, or collectedKey → invoice number
	TableEntitlement ledger.Table = 0x6c // customer → Entitlement
	TableNotice      ledger.Table = 0x6d // id of a notice, or identifier of a closed line → leaf
	TableProblem     ledger.Table = 0x6e // leaf ‖ place → kind.StripeProblem
	TableBatch       ledger.Table = 0x6f // leaf of a batch → Batch
)

var (
	connections = versions.Table[kind.StripeSetBody](TableConnection)
	links       = versions.Table[kind.StripeCustomerBody](TableLink)

	outboxKey     = []byte{0}
	connectionKey = []byte{'s'}
)

// Outbox says how far usage has come. There is one as soon as a tenant is connected.
type Outbox struct {
	Next     uint64 `cbor:"1,keyasint"`           // first leaf that is in no batch
	Batch    uint64 `cbor:"2,keyasint,omitempty"` // leaf of the one that is being sent; 0 = none
	Begun    int64  `cbor:"3,keyasint,omitempty"` // ns: when that one came into the log
	Problems uint64 `cbor:"4,keyasint,omitempty"` // that nobody has resolved
	Wanted   uint64 `cbor:"5,keyasint,omitempty"` // last leaf after which Stripe has to be asked for somebody's entitlements
}

// Batch is one whose events Stripe can still cancel.
type Batch struct {
	Begun    int64    `cbor:"1,keyasint"` // ns
	Lines    uint64   `cbor:"2,keyasint"`
	Canceled []uint64 `cbor:"3,keyasint,omitempty"` // lines, in the order of their cancellations
}

// Entitlement is what a customer at Stripe is entitled to.
type Entitlement struct {
	Wanted   uint64   `cbor:"1,keyasint"`           // leaf after which Stripe has to be asked
	Asked    uint64   `cbor:"2,keyasint,omitempty"` // leaf because of which it was asked last
	Features []string `cbor:"3,keyasint,omitempty"`
	Problem  string   `cbor:"4,keyasint,omitempty"` // why Stripe did not say
}

func indexKey(index uint64) []byte { return binary.BigEndian.AppendUint64(nil, index) }

func problemKey(leaf, place uint64) []byte { return append(indexKey(leaf), byte(place)) }

// LookupOutbox returns how far usage has come; false: the tenant is not connected.
func LookupOutbox(v ledger.View) (*Outbox, bool) { return rows.Get[Outbox](v, TableOutbox, outboxKey) }

// LookupConnection returns what a tenant hands to Stripe as of an index, and the leaf that says so.
func LookupConnection(v ledger.View, index uint64) (*kind.StripeSetBody, uint64, bool) {
	return connections.At(v, connectionKey, index)
}

// LookupCustomer returns the id of a customer at Stripe as of an index, and the leaf that says so.
func LookupCustomer(v ledger.View, customer nhi.ID, index uint64) (id string, since uint64, ok bool) {
	l, since, ok := links.At(v, customer[:], index)
	if !ok || l.Stripe == "" {
		return "", since, false
	}
	return l.Stripe, since, true
}

// because returns the leaf because of which Stripe has to be asked for a customer's entitlements; 0: it need not be, since it was or since
// no feature is worth anything here.
func (e *Entitlement) because(conn *kind.StripeSetBody, since uint64) uint64 {
	if leaf := max(e.Wanted, since); conn != nil && len(conn.Features) > 0 && e.Asked < leaf {
		return leaf
	}
	return 0
}

// Due returns customers whose entitlements have to be asked for, up to a limit, beginning behind one of them (zero = from the start).
func Due(v ledger.View, after nhi.ID, limit int) (list []Question) {
	conn, since, _ := LookupConnection(v, versions.Latest)
	v.Scan(TableEntitlement, nil, after[:], false, func(key, value []byte) bool {
		if nhi.ID(key) == after {
			return true
		}
		if leaf := rows.Decode[Entitlement](TableEntitlement, key, value).because(conn, since); leaf != 0 {
			id := nhi.ID(key)
			at, _, _ := LookupCustomer(v, id, versions.Latest)
			list = append(list, Question{Customer: id, Stripe: at, Because: leaf})
		}
		return len(list) < limit
	})
	return list
}

// Question asks what a customer is entitled to.
type Question struct {
	Customer nhi.ID
	Stripe   string
	Because  uint64 // leaf, which the answer names
}

// Entitled is a linked customer and its recorded entitlements.
type Entitled struct {
	Customer nhi.ID
	Stripe   string
	Entitlement
}

// ListEntitled returns up to limit linked customers, starting after one of them (zero = from the start).
func ListEntitled(v ledger.View, after nhi.ID, limit int) (list []Entitled) {
	v.Scan(TableEntitlement, nil, after[:], false, func(key, value []byte) bool {
		if id := nhi.ID(key); id != after {
			at, _, _ := LookupCustomer(v, id, versions.Latest)
			list = append(list, Entitled{Customer: id, Stripe: at, Entitlement: *rows.Decode[Entitlement](TableEntitlement, key, value)})
		}
		return len(list) < limit
	})
	return list
}
