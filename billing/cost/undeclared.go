package cost

import (
	"fmt"
	"strings"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/dimension"
)

// Undeclared names a dimension that usage of a meter had, but did not log.
type Undeclared struct{ Meter, Dimension string }

// String says what is wrong with the answer, and how to fix it.
func (u Undeclared) String() string {
	return fmt.Sprintf("dimension %.64q was not declared when usage of %s was recorded, so that usage has the value %q; %s",
		u.Dimension, u.Meter, dimension.NotDeclared, dimension.HowToDeclare(u.Meter, u.Dimension))
}

// lacking returns a dimension that the usage of a group did not log, or "". It ignores a group that
// the question's other values exclude.
func (q *Question) lacking(group string) (name string) {
	if !strings.Contains(group, dimension.NotDeclared) {
		return ""
	}
	values := strings.Split(group, invoice.GroupSeparator)
	for i, value := range values[:min(len(values), len(q.GroupBy))] {
		if value == dimension.NotDeclared {
			name = q.GroupBy[i]
		} else if len(q.GroupValues) > 0 && value != q.GroupValues[i] {
			return ""
		}
	}
	return name
}
