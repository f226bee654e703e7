package console

import (
	"fmt"

	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
)

// escalationEntries explains the steps of a request that ended before their timeout.
func escalationEntries(state *approvalapi.State, a *oversight.Approval) (entries []timelineEntry) {
	for _, e := range state.EarlyEscalations(a) {
		what := fmt.Sprintf("Chain %s moved to step %d early, because no channel could deliver the notification", e.Chain, e.Step)
		entries = append(entries, timelineEntry{Time: e.Time, What: what, Class: "info"})
	}
	return entries
}
