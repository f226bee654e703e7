package ingest

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/meter/catalog"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/authz"
)

const (
	// dimOperation marks a removal from a unique count or a weighted sum, as in Lago.
	dimOperation = "operation_type"
	// reservedPrefix begins the names of dimensions that Creto sets itself. Senders cannot set them.
	reservedPrefix = "creto."
)

// declare marks a property as a dimension. neededBy is empty if an unusable value may be left out.
func (r *reading) declare(name, neededBy string) {
	if r.declared[name] == "" {
		r.declared[name] = neededBy
	}
}

// declareMeter declares a meter's dimensions. They are needed only if the meter counts the event.
func (r *reading) declareMeter(d *catalog.Definition, counted bool) {
	var neededBy string
	if counted {
		neededBy = "meter " + d.Name
	}
	for _, f := range d.Filters { // an unusable value matches no filter, and neither does a missing one
		r.declare(f.Dimension, "")
	}
	for _, name := range d.GroupBy {
		r.declare(name, neededBy)
	}
	if d.Aggregation == kind.UniqueCount {
		r.declare(d.Property, neededBy)
	}
	if d.Aggregation == kind.UniqueCount || d.Aggregation == kind.WeightedSum {
		r.declare(dimOperation, neededBy)
	}
}

func (r *reading) declarePriced(meter string, dims []string) {
	for _, name := range dims {
		r.declare(name, "the price of "+meter)
	}
}

// chooseDims records the declared dimensions, and marks the other properties as omitted.
func (r *reading) chooseDims() error {
	for _, name := range slices.Sorted(maps.Keys(r.declared)) {
		if err := r.addDeclared(name); err != nil {
			return err
		}
	}
	if len(r.dims) > kind.MaxDims {
		return fmt.Errorf("meters, prices and policies need %d dimensions of this event (%s); the limit is %d",
			len(r.dims), strings.Join(slices.Sorted(maps.Keys(r.dims)), ", "), kind.MaxDims)
	}
	var omitted []string
	for name, value := range r.event.Properties {
		omitted = r.appendOmitted(omitted, name, value)
	}
	if len(omitted) == 0 {
		return nil
	}
	// The marker lets billing detect a later price that needs one of the omitted properties.
	if marker, ok := kind.OmittedDim(omitted, slices.Collect(maps.Keys(r.declared))); ok && len(r.dims) < kind.MaxDims {
		r.dims[marker.Name] = marker.Value
	} else {
		r.warnings = append(r.warnings, "the event has too many properties to mark the omitted ones; prices must use only the dimensions that are declared now")
	}
	return nil
}

// appendOmitted appends the paths of the values under a property that the event does not record.
func (r *reading) appendOmitted(omitted []string, path string, value any) []string {
	if _, recorded := r.dims[path]; recorded || value == nil || r.amounts[path] || len(path) > kind.MaxDimSize {
		return omitted
	}
	switch value := value.(type) {
	case map[string]any:
		for key, child := range value {
			omitted = r.appendOmitted(omitted, path+"."+key, child)
		}
	case []any:
		omitted = append(omitted, path+".0") // marks every element
	default:
		omitted = append(omitted, path)
	}
	return omitted
}

func (r *reading) addDeclared(name string) error {
	if _, set := r.dims[name]; set {
		return nil
	}
	neededBy := r.declared[name]
	value, err := lookup(r.event.Properties, name)
	text, ok := scalarText(value)
	switch {
	case ok && usableDim(name, text):
		r.dims[name] = text
	case neededBy == "", err == nil && value == nil:
	case err != nil:
		return fmt.Errorf("%s: %w", neededBy, err)
	case !ok:
		return fmt.Errorf("property %q is an object or array, but %s needs it as a dimension; name a value inside it, such as %s.id", name, neededBy, name)
	case len(text) > kind.MaxDimSize:
		return fmt.Errorf("property %q has %d bytes, but %s needs it as a dimension, which has at most %d", name, len(text), neededBy, kind.MaxDimSize)
	default:
		return fmt.Errorf("%s needs property %.64q as a dimension, but its name is reserved or too long", neededBy, name)
	}
	return nil
}

func usableDim(name, value string) bool {
	_, policiesCanRead := authz.ContextKey(name)
	return policiesCanRead && len(name) <= kind.MaxDimSize && len(value) <= kind.MaxDimSize && !strings.HasPrefix(name, reservedPrefix)
}
