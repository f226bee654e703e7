// Package dimension decides which dimensions of usage enter the permanent log.
//
// Only declared dimensions do. [Declared.Split] moves the others to an addendum, which can be erased,
// and marks their names with kind.DimOmitted, so that a later price or query knows what it lacks.
// Nodes and clients that sign their own events both use it. Package ingest computes what a tenant
// has declared.
package dimension

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/genai"
	"github.com/creto-systems/creto/meter/kind"
)

// Declared lists the sorted names of dimensions by the quantity that they are logged with. It must
// not be modified once it is in use.
type Declared map[string][]string

// EveryEvent is the key of the dimensions that are logged with any quantity.
const EveryEvent = ""

// Standard has the dimensions of the standard meters. Every tenant has declared them.
var Standard = standard()

func standard() Declared {
	ofModels := []string{
		kind.DimInferenceGeo, kind.DimModel, kind.DimPromptAbove, kind.DimProvider,
		kind.DimSearchContext, genai.DimSearchTool, kind.DimServiceTier, kind.DimSpeed,
	}
	d := Declared{"tool_calls": {"server", "tool"}} // Apply reads both
	for _, m := range kind.Standard() {
		if slices.Contains(m.GroupBy, kind.DimModel) {
			d[m.Name] = ofModels
		}
	}
	return d
}

// Has reports whether a dimension is logged in an event with these quantities.
func (d Declared) Has(quantities []verify.Quantity, name string) bool {
	return name == kind.DimOmitted || slices.Contains(d[EveryEvent], name) ||
		slices.ContainsFunc(quantities, func(q verify.Quantity) bool {
			return slices.Contains(d[q.Meter], name) || slices.Contains(Standard[q.Meter], name) || kind.IsNegativeDim(name, q.Meter)
		})
}

// HasAll reports whether all of an event's dimensions are logged.
func (d Declared) HasAll(quantities []verify.Quantity, dims []kind.Dim) bool {
	return !slices.ContainsFunc(dims, func(x kind.Dim) bool { return !d.Has(quantities, x.Name) })
}

// Split returns the dimensions for an event's body, and the addendum with the others. If all are
// declared, it returns dims and no addendum.
func (d Declared) Split(quantities []verify.Quantity, dims []kind.Dim) (logged []kind.Dim, addendum []byte) {
	if d.HasAll(quantities, dims) {
		return dims, nil
	}
	var marker kind.Dim
	var omitted []string
	values := make(map[string]string)
	for _, x := range dims {
		switch {
		case x.Name == kind.DimOmitted:
			marker = x
		case d.Has(quantities, x.Name):
			logged = append(logged, x)
		default:
			omitted, values[x.Name] = append(omitted, x.Name), x.Value
		}
	}
	if marker = kind.MarkOmitted(marker, omitted); marker.Name == "" {
		var ok bool
		if marker, ok = kind.OmittedDim(omitted, d.names(quantities)); !ok {
			marker, _ = kind.OmittedDim(omitted, nil) // an event's few dimensions always fit
		}
	}
	return append(logged, marker), encodeAddendum(values)
}

// names returns the declared dimensions of an event with these quantities, with repeats.
func (d Declared) names(quantities []verify.Quantity) []string {
	names := slices.Clone(d[EveryEvent])
	for _, q := range quantities {
		names = append(append(names, d[q.Meter]...), Standard[q.Meter]...)
	}
	return names
}

// addendum is the stored form of undeclared dimensions. It can also repeat declared ones.
type addendum struct {
	Dims map[string]string `json:"dims"`
}

func encodeAddendum(dims map[string]string) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(addendum{dims}) // strings always encode
	return bytes.TrimSpace(b.Bytes())
}

// FromAddendum returns the dimensions in an addendum that Split made, or nil for any other.
func FromAddendum(data []byte) map[string]string {
	var a addendum
	if json.Unmarshal(data, &a) != nil {
		return nil
	}
	return a.Dims
}

// Agree reports whether two events can have been sent with the same dimensions, if the declarations
// changed between them.
func Agree(a, b map[string]string) bool {
	within := func(a, b map[string]string) bool {
		for name, value := range a {
			if other, logged := b[name]; name != kind.DimOmitted && (logged && other != value || !logged && !kind.OmittedFrom(b, name)) {
				return false
			}
		}
		return true
	}
	return within(a, b) && within(b, a)
}

// NotDeclared is the value by which a report groups usage that had a dimension, but did not log it.
const NotDeclared = "(not declared)"

// HowToDeclare tells users how to have a dimension logged with a meter.
func HowToDeclare(meter, name string) string {
	return fmt.Sprintf("declare it for later events by adding --group-by %.64q to `creto meter define %s`", name, meter)
}
