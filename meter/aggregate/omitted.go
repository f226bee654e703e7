package aggregate

import (
	"slices"

	"github.com/creto-systems/creto/meter/kind"
)

// Undecided returns a filter's dimension that an event had but did not log, or "". excluded reports
// that another filter holds the event back anyway.
func Undecided(dims map[string]string, filters []kind.Filter) (name string, excluded bool) {
	for _, f := range filters {
		if kind.OmittedFrom(dims, f.Dimension) {
			name = f.Dimension
		} else if !slices.Contains(f.Values, dims[f.Dimension]) {
			return "", true
		}
	}
	return name, false
}

// Lacks returns a dimension that an event had but did not log, and without which the rule cannot
// count it, or "". That happens if the meter was defined after the event.
func (r *Rule) Lacks(dims map[string]string) string {
	if dims[kind.DimOmitted] == "" {
		return ""
	}
	removes := r.Aggregation == kind.UniqueCount || r.Aggregation == kind.WeightedSum
	switch name, excluded := Undecided(dims, r.Filters); {
	case excluded:
		return ""
	case r.Key != "" && kind.OmittedFrom(dims, r.Key):
		return r.Key
	case r.Key != "" && dims[r.Key] == "":
		return ""
	case name == "" && removes && kind.OmittedFrom(dims, dimOperation):
		return dimOperation
	default:
		return name
	}
}
