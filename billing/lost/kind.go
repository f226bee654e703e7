// Package lost records a tenant's usage and billing records again after a restore.
//
// A [Recorder] takes the events of the lost log in order, and writes them as the first commands of the new
// one. Each keeps its sender, ID and time. So every reader counts it, a sender's replay is a duplicate,
// and an invoice keeps its number.
//
// At feature level 8, an admin did that with KindUsage and KindNumber. Apply still decides those.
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

// The kinds of events. At feature level 8, the authority or a tenant admin signs them. From
// level.RestoreReviews, the ledger accepts only the KindCoverage of a Recorder.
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
	Cost map[string]uint64 `cbor:"4,keyasint,omitempty" json:"cost,omitempty"`
}

// UsageBody queues lost usage.
type UsageBody struct {
	Events []Usage `cbor:"1,keyasint"`
}

// Coverage says for which time lost usage has been recorded again. Invoices state the rest as unknown.
type Coverage struct {
	From    int64 `cbor:"1,keyasint" json:"from_ns,string"`    // the restored state's last commit time
	Through int64 `cbor:"2,keyasint" json:"through_ns,string"` // the last lost event that is known
	// Complete means that no customer's usage of that time is missing.
	Complete bool   `cbor:"3,keyasint,omitzero" json:"complete"`
	Events   uint64 `cbor:"4,keyasint,omitzero" json:"-"` // of usage
}

// event is a decoded Usage.
type event struct {
	*nhi.Event
	amounts []verify.Quantity
	quotes  []byte

	lease uint64 // of the restored state, or 0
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
		quotes = append(quotes, kind.Quote{Meter: name, Cost: u.Cost[name]})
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
			ev.lease = b.Lease
		}
		return b.Happened || b.Lease != 0, nil
	case kind.ExternalUsage:
		b, err := kind.DecodeExternalUsageBody(ev.Body)
		if err != nil {
			return false, err
		}
		ev.amounts = b.Sorted()
		return b.Happened, nil
	case kind.Settle:
		b, err := kind.DecodeSettleBody(ev.Body)
		if err != nil {
			return false, err
		}
		ev.amounts, ev.lease = []verify.Quantity{{Meter: leaseUnits, N: b.Amount}}, b.Lease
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
	return b, checkNumber(b)
}

// checkNumber checks the body of KindNumber.
func checkNumber(b *billing.Lost) error {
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
