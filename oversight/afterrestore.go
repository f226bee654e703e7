package oversight

import (
	"time"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/oversight/kind"
)

// repeatWindow is how long after a restore a new request can repeat one that the restore has lost.
const repeatWindow = 24 * time.Hour

// afterRestoreTo returns the cutoff of the last restore if the request was opened within
// repeatWindow after it, and otherwise 0.
func (r *request) afterRestoreTo(v ledger.View) int64 {
	restore, ok := ledger.LastRestore(v)
	if !ok {
		restore, ok = ledger.LastRestore(v.System()) // the tenant may have been lost and created again
	}
	if !ok || r.status.Allowed != nil || r.Created < restore.Time || r.Created >= restore.Resumed+int64(repeatWindow) {
		return 0
	}
	return restore.Cutoff
}

// RestoreWarning tells approvers that the action may have run before a restore, or returns "".
func (a *Approval) RestoreWarning() string {
	return kind.RestoreWarning(a.RestoredTo(), a.AfterRestoreTo)
}
