package lost

import (
	"fmt"
	"maps"
	"slices"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

// Summary is what a Recorder has done with one branch. It has IDs and no names.
type Summary struct {
	Usage       uint64   `json:"usage_events,omitempty"`
	Records     uint64   `json:"billing_records,omitempty"` // such as customers, subscriptions, payments and reversals
	Invoices    []string `json:"invoices,omitempty"`
	CreditNotes []string `json:"credit_notes,omitempty"`
	Prices      []string `json:"prices,omitempty"` // the approved versions of books
	// Unrecorded is what needs a person.
	Unrecorded []Unrecorded `json:"unrecorded,omitempty"`
}

// Add adds the summary of another branch.
func (s *Summary) Add(other Summary) {
	s.Usage, s.Records = s.Usage+other.Usage, s.Records+other.Records
	s.Invoices, s.CreditNotes = append(s.Invoices, other.Invoices...), append(s.CreditNotes, other.CreditNotes...)
	s.Prices, s.Unrecorded = append(s.Prices, other.Prices...), append(s.Unrecorded, other.Unrecorded...)
}

// Unrecorded is lost events that are not recorded as they were.
type Unrecorded struct {
	What   string `json:"what"` // such as "invoice INV-000007"
	Reason string `json:"reason"`
	Fix    string `json:"fix"`
	Events uint64 `json:"events"`
	// Quantities has the sums of usage by meter, as stored integers.
	Quantities map[string]uint64 `json:"quantities,omitempty"`
}

const (
	fixRepeat  = "repeat it if it is still wanted"
	fixAddLine = "bill it with `creto invoice make --add`"
	fixCredit  = "refund it with `creto invoice credit`"
)

// report collects a Summary.
type report struct {
	Summary
	positions map[[2]string]int // in Unrecorded, by What and Reason
	lacking   map[nhi.ID]bool   // the customers whose usage or records are incomplete; zero stands for any
}

func newReport() *report {
	return &report{positions: make(map[[2]string]int), lacking: make(map[nhi.ID]bool)}
}

// list adds an event to the entry with the same subject and reason.
func (r *report) list(u Unrecorded, quantities []verify.Quantity) {
	key := [2]string{u.What, u.Reason}
	i, ok := r.positions[key]
	if !ok {
		i, r.Unrecorded = len(r.Unrecorded), append(r.Unrecorded, u)
		r.positions[key] = i
	}
	listed := &r.Unrecorded[i]
	if listed.Events++; listed.Quantities == nil && len(quantities) > 0 {
		listed.Quantities = make(map[string]uint64)
	}
	for _, q := range quantities {
		listed.Quantities[q.Meter] = plus(listed.Quantities[q.Meter], q.N)
	}
}

// plus cannot overflow, because no amount exceeds MaxAmount.
func plus(a, b uint64) uint64 { return min(a+b, kind.MaxAmount) }

func describe(leaf *verify.Leaf) string { return fmt.Sprintf("event %d (%s)", leaf.Index, leaf.Kind) }

// listOpenWork lists what was under way at the end of a branch.
func (b *branch) listOpenWork() {
	for _, index := range slices.Sorted(maps.Keys(b.calls)) {
		if c := b.calls[index]; c.state.IsCall() {
			b.list(Unrecorded{
				What: "model calls of account " + c.account.String(), Reason: "they were under way, so only their reservations are known",
				Fix: "compare the provider's bill with the account's budget; to record the difference, run `creto setup FILE --export keys`, and " +
					"`CRETO_CONFIG=keys/authority/config.yaml creto usage add cost_usd=AMOUNT --as keys/authority/authority.key --account " + c.account.String() + "`",
			}, []verify.Quantity{c.reserved})
		}
	}
}
