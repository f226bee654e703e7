// Package lost repairs billing after a restore. It records lost usage again under its original sender,
// ID and time, and voids the numbers of lost invoices and credit notes.
//
// A restore writes a [File]. A [Plan] compares it with the log, and has an admin sign the events of this
// package. KindUsage only queues usage. The [Leader] then signs each queued event as ordinary usage, so
// every reader counts it, and its request ID makes a sender's replay a duplicate.
package lost

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// The kinds of events. The authority or a tenant admin signs them.
const (
	KindUsage    = "restore.usage"    // body UsageBody
	KindNumber   = "restore.number"   // body billing.Lost
	KindCoverage = "restore.coverage" // body Coverage
)

// Limits of a UsageBody.
const (
	maxBatchEvents = 256
	maxBatchBytes  = 56 << 10
)

// Usage is one lost event.
type Usage struct {
	// Event is an encoded nhi.Event of usage that has happened, or one that settles or closes a lease
	// of the restored state. Its Gateway has the original intent.
	Event     []byte `cbor:"1,keyasint" json:"event"`
	Committed int64  `cbor:"2,keyasint" json:"committed_ns,string"` // in the lost log
	// Unbilled means that it must not count, such as after a reversal. Only its ID is used up. A
	// lease has no gaps, so its events are recorded and then reversed.
	Unbilled bool `cbor:"3,keyasint,omitzero" json:"unbilled,omitzero"`
	// Cost is what budgets were charged, by money meter. Without it, the event is priced again.
	Cost map[string]Amount `cbor:"4,keyasint,omitempty" json:"cost,omitempty"`
}

// UsageBody queues lost usage.
type UsageBody struct {
	Events []Usage `cbor:"1,keyasint"`
}

// Coverage says for which time lost usage has been recorded again. Invoices state the rest as unknown.
type Coverage struct {
	From    int64 `cbor:"1,keyasint" json:"from_ns,string"`    // the restored state's last commit time
	Through int64 `cbor:"2,keyasint" json:"through_ns,string"` // the last event in the archive
	// Complete means that no customer's usage of that time is missing.
	Complete bool   `cbor:"3,keyasint,omitzero" json:"complete"`
	Events   uint64 `cbor:"4,keyasint,omitzero" json:"-"` // of usage
}

// event is a decoded Usage.
type event struct {
	*nhi.Event
	external nhi.Digest // zero unless it names an external ID
	amounts  []verify.Quantity
	quotes   []byte

	lease uint64 // of the restored state, or 0
	to    uint64 // end of the lease's sequence numbers that it settles; 0 if it closes the lease
}

// leaseUnits stands for the meter of a lease, which its settlements do not name.
const leaseUnits = "units of open leases, at most"

func (u *Usage) decode() (ev event, err error) {
	if ev.Event, err = nhi.DecodeEvent(u.Event); err != nil {
		return ev, err
	}
	happened, err := ev.readBody()
	if err != nil {
		return ev, err
	}
	if !happened || ev.Gateway == nil || len(ev.Addenda) > 0 || len(u.Event) > maxBatchBytes/2 {
		return ev, errors.New("the event is not completed usage with an intent and without addenda")
	}
	var quotes []kind.Quote
	for _, name := range slices.Sorted(maps.Keys(u.Cost)) {
		quotes = append(quotes, kind.Quote{Meter: name, Cost: uint64(u.Cost[name])})
	}
	ev.quotes = []byte(kind.EncodeQuotes(quotes))
	_, err = kind.DecodeQuotes(string(ev.quotes))
	return ev, err
}

// readBody reports whether the body is one that no quota can refuse.
func (ev *event) readBody() (happened bool, _ error) {
	switch ev.Kind {
	case kind.Usage:
		b, err := kind.DecodeUsageBody(ev.Body)
		if err != nil {
			return false, err
		}
		if ev.amounts = b.Quantities; b.Lease != kind.LostLease {
			ev.lease, ev.to = b.Lease, b.To
		}
		return b.Happened || b.Lease != 0, nil
	case kind.ExternalUsage:
		b, err := kind.DecodeExternalUsageBody(ev.Body)
		if err != nil {
			return false, err
		}
		ev.amounts, ev.external = b.Sorted(), b.External
		return b.Happened, nil
	case kind.Settle:
		b, err := kind.DecodeSettleBody(ev.Body)
		if err != nil {
			return false, err
		}
		ev.amounts, ev.lease, ev.to = []verify.Quantity{{Meter: leaseUnits, N: b.Amount}}, b.Lease, b.To
	case kind.Close, kind.WriteOff:
		b, err := kind.DecodeCloseBody(ev.Body)
		if err != nil {
			return false, err
		}
		ev.amounts, ev.lease = []verify.Quantity{{Meter: leaseUnits, N: b.Spent}}, b.Lease
	}
	return ev.lease != 0, nil
}

// DecodeUsageBody parses and checks the body of KindUsage.
func DecodeUsageBody(body []byte) (*UsageBody, error) {
	b := new(UsageBody)
	if err := canon.Unmarshal(body, b); err != nil {
		return nil, err
	}
	if n := len(b.Events); n == 0 || n > maxBatchEvents {
		return nil, fmt.Errorf("the body has %d events, want 1 to %d", n, maxBatchEvents)
	}
	for i := range b.Events {
		if _, err := b.Events[i].decode(); err != nil {
			return nil, fmt.Errorf("event %d: %w", i+1, err)
		}
	}
	return b, nil
}

// DecodeNumber parses and checks the body of KindNumber.
func DecodeNumber(body []byte) (*billing.Lost, error) {
	var level8 struct { // a lost invoice has no later fields, so every level reads the body alike
		Number  string                  `cbor:"1,keyasint"`
		Issued  int64                   `cbor:"2,keyasint,omitzero"`
		Invoice *kind.Level8InvoiceBody `cbor:"3,keyasint,omitempty"`
		Credit  *kind.CreditNoteBody    `cbor:"4,keyasint,omitempty"`
	}
	if err := canon.Unmarshal(body, &level8); err != nil {
		return nil, err
	}
	b := new(billing.Lost)
	if err := canon.Unmarshal(body, b); err != nil {
		return nil, err
	}
	return b, CheckNumber(b)
}

// CheckNumber checks the body of KindNumber.
func CheckNumber(b *billing.Lost) error {
	_, _, ok := billing.SplitNumber(b.Number)
	switch {
	case !ok:
		return fmt.Errorf("%q is not a number such as INV-000007", b.Number)
	case b.Issued < 0 || b.Invoice != nil && b.Credit != nil:
		return fmt.Errorf("%s has an invalid date, or is both an invoice and a credit note", b.Number)
	case b.Invoice != nil:
		return b.Invoice.Check()
	case b.Credit != nil:
		return b.Credit.Check()
	}
	return nil
}

// DecodeCoverage parses and checks the body of KindCoverage.
func DecodeCoverage(body []byte) (*Coverage, error) {
	b := new(Coverage)
	if err := canon.Unmarshal(body, b); err != nil {
		return nil, err
	}
	return b, b.check()
}

func (c *Coverage) check() error {
	if c.From <= 0 || c.Through < c.From {
		return errors.New("the lost time is missing, or ends before it begins")
	}
	return nil
}

// Totals returns the amounts that a valid body records, by meter.
func (b *UsageBody) Totals() map[string]uint64 {
	totals := make(map[string]uint64)
	for _, u := range b.Events {
		ev, err := u.decode()
		if err != nil || u.Unbilled && ev.lease == 0 {
			continue
		}
		for _, q := range ev.amounts {
			totals[q.Meter] = min(totals[q.Meter]+q.N, kind.MaxAmount)
		}
	}
	return totals
}
