package oversight

import (
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/rows"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/oversight/kind"
)

// recordAllowed stores an action that needs no approval as a request that its own event has claimed.
// writes are those of the checks so far.
func (o *Oversight) recordAllowed(v ledger.View, ev *ledger.Event, at ledger.Stamp, b *kind.RequestBody, row *requestRow, writes []ledger.Write) ledger.Decision {
	// Only a reservation depends on the time, so other allowed actions continue while it is uncertain.
	if len(row.Reserve) > 0 && badTime(kind.Claim, at.Quality.Code, v.Tenant().Strict) {
		return refuseBadTime()
	}
	id := v.NextIndex()
	writes = append(writes, row.bindKey(v, b, id)...)
	policy, index := currentPolicy(v)
	row.Epoch, row.Policy, row.Soft, row.PolicyIndex = policy.Epoch, policy.Digest, policy.SoftDigest, index
	row.Execution, row.Chains, row.End = b.Execution, []kind.Chain{}, at.Time+int64(StartWindow+ReportWindow)
	row.Request = row.statementDigest(v, id)
	if v.Active() >= level.CallOrigins && isTool(row.Action.Operation) {
		row.Memory = nhi.Digest{} // nearly every call has an origin, and its leaf names the addendum too
		row.Hooked = findingsOf(ev).Hooked
	}

	r := &request{id: id, requestRow: *row, writes: writes}
	r.status = statusRow{State: kind.StateClaimed, Since: at.Time, Steps: []stepRow{}, Leases: []uint64{}, Allowed: row}
	if refused := o.start(v, ev, at, r, nhi.Digest{}, nhi.Digest{}); refused != nil {
		return *refused
	}
	return ledger.Decision{
		Writes: append(r.writes, ledger.Write{Table: TableStatus, Key: requestKey(id), Value: canon.MustMarshal(r.status)}),
		Timers: append(r.timers, ledger.Timer{Due: r.status.ReportBy, Name: timerReport, Ref: requestKey(id)}),
		Detail: canon.MustMarshal(kind.Opened{
			Request: id, ShortCode: kind.ShortCode(row.Request), Deadline: row.End, RequestDigest: row.Request, End: row.End,
			Claimed: r.status.claimed(),
		}),
	}
}

// NeededApproval reports whether a request was sent to approvers. It decodes no row.
func NeededApproval(v ledger.View, request uint64) bool {
	_, asked := v.Get(TableRequest, requestKey(request))
	return asked
}

// HardPolicy returns the hard policy text that the event at an index published. Index 0 means the
// default policy.
func HardPolicy(v ledger.View, index uint64) string {
	value, ok := v.Get(TableText, requestKey(index))
	if !ok {
		return string(authz.DefaultBundle().Hard)
	}
	return rows.Decode[textRow](TableText, requestKey(index), value).Hard
}
