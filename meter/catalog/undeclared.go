package catalog

import (
	"fmt"
	"time"

	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/dimension"
	"github.com/creto-systems/creto/meter/kind"
)

// UndeclaredError means that an answer depends on a dimension which events had, but did not log.
type UndeclaredError struct {
	Meter, Dimension string
	Last             int64 // the time of the last such event
}

// Error says how to get an answer.
func (e *UndeclaredError) Error() string {
	next := time.Unix(0, e.Last).UTC().Truncate(time.Second).Add(time.Second)
	return fmt.Sprintf("dimension %.64q was not declared when events of meter %s were recorded, so only their erasable addenda have it; %s, and query from %s",
		e.Dimension, e.Meter, dimension.HowToDeclare(e.Meter, e.Dimension), next.Format(time.RFC3339))
}

// lacking returns a dimension that an event did not log, and without which the answer is wrong, or "".
func (w *measuring) lacking(at int64, dims map[string]string) string {
	if dims[kind.DimOmitted] == "" {
		return ""
	}
	name, excluded := aggregate.Undecided(dims, w.q.Filters)
	if excluded {
		return ""
	}
	// A recurring meter carries over only what it could count.
	if own := w.rule.Lacks(dims); own != "" && at >= w.q.From {
		return own
	}
	if !w.rule.Read(new(aggregate.Sample), dims) {
		return ""
	}
	for _, by := range w.q.GroupBy {
		if name == "" && kind.OmittedFrom(dims, by) {
			return by
		}
	}
	return name
}

// noteUndeclared makes the question fail once all events are read, so that the error names the last.
func (w *measuring) noteUndeclared(name string, at int64) {
	if w.undeclared == nil || at > w.undeclared.Last {
		w.undeclared = &UndeclaredError{Meter: w.q.Meter, Dimension: name, Last: at}
	}
}
