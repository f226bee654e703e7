package aggregate

import (
	"cmp"
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
)

// The dimension by which events take back what they added to a set or a level, as Lago names it.
const (
	dimOperation = "operation_type"
	opRemove     = "remove"
)

// reports are the kinds of events whose leaves say what was used.
var reports = []string{
	kind.Usage, kind.ExternalUsage, kind.Settle, kind.Close, kind.WriteOff, "sandbox.usage", "sandbox.sample", kind.CallSettle, kind.CallResolved,
	kind.MessageSend,
}

// Rule says which events a meter is made of, and what each adds to it.
type Rule struct {
	Aggregation kind.Aggregation
	Kind        string // of the events; empty: all that report usage
	Quantity    string // that an event has to have; empty: it counts without any
	Key         string // dimension whose values a unique count counts
	Filters     []kind.Filter
	Recurring   bool // events of earlier periods count too
	Negative    bool // negative amounts are subtracted
	EventTime   bool // Latest orders by the sender's timestamp: see SetEventTime
}

// NewRule returns the rule of a definition. external says that its kind is a type of events of another system: where those came in the property
// was read and the filters held, so leaves have the quantity of the meter's own name, whatever reports it.
func NewRule(b *kind.MeterBody, external bool) Rule {
	r := Rule{Aggregation: b.Aggregation, Kind: b.Kind, Filters: b.Filters, Recurring: b.Recurring, Negative: b.AllowsNegative(), EventTime: b.EventTime}
	switch b.Aggregation {
	case kind.UniqueCount:
		r.Key = b.Property
	case kind.Count:
		r.Quantity = b.Property
	default:
		r.Quantity = cmp.Or(b.Property, b.Name)
	}
	if external {
		r.Kind, r.Quantity, r.Filters = "", b.Name, nil
	}
	return r
}

// Takes says whether the meter is made of events of a kind.
func (r *Rule) Takes(name string) bool {
	if name == "sandbox.sample" && r.Kind == "sandbox.usage" { // a long-lived sandbox reports its usage in parts
		return true
	}
	return name == r.Kind || r.Kind == "" && slices.Contains(reports, name)
}

// Sample returns what a leaf adds, and whether it has what the meter is made of. Read completes it.
func (r *Rule) Sample(l *verify.Leaf) (s Sample, ok bool) {
	s = Sample{Index: l.Index, Time: l.Time, Occurred: l.Time}
	if r.Quantity == "" {
		// A call that is unresolved or was not billed reports nothing, and may be settled again.
		return s, len(l.Quantities) > 0 || !kind.IsCallUsage(l.Kind) || r.Kind != ""
	}
	i, ok := slices.BinarySearchFunc(l.Quantities, r.Quantity, func(q verify.Quantity, n string) int { return strings.Compare(q.Meter, n) })
	if ok {
		s.N = l.Quantities[i].N
	}
	return s, ok
}

// Reads says whether the rule depends on dimensions or a timestamp, which only an event has, and not its leaf.
func (r *Rule) Reads() bool {
	return len(r.Filters) > 0 || r.Aggregation == kind.UniqueCount || r.Aggregation == kind.WeightedSum || r.Negative || r.EventTime || r.Recurring
}

// Read completes a sample by the dimensions of its event, and says whether it counts.
func (r *Rule) Read(s *Sample, dims map[string]string) bool {
	s.Remove, s.Key = dims[dimOperation] == opRemove, dims[r.Key]
	if r.Negative && s.N == 0 {
		if n, ok := kind.NegativeAmount(dims, r.Quantity); ok {
			s.N, s.Negative = n, true
		}
	}
	return Passes(dims, r.Filters) && (r.Key == "" || s.Key != "")
}

// SetEventTime orders a sample by its event's ClientTime if the rule asks for that. 0 means that
// the event has none.
func (r *Rule) SetEventTime(s *Sample, clientTime int64) {
	if r.EventTime && clientTime != 0 {
		s.Occurred = clientTime
	}
}

// Passes says whether all filters let an event of these dimensions through.
func Passes(dims map[string]string, filters []kind.Filter) bool {
	return !slices.ContainsFunc(filters, func(f kind.Filter) bool { return !slices.Contains(f.Values, dims[f.Dimension]) })
}
