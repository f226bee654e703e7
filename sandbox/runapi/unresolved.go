package runapi

import (
	"github.com/creto-systems/creto/billing/unresolved"
	"github.com/creto-systems/creto/gateway/calls"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox"
)

// OpenCalls finds the open model calls of runs. It reads the tenant's open calls at most once.
type OpenCalls struct {
	View ledger.View
	Now  int64

	byRun map[uint64][]*calls.Call
}

// Describe adds the unresolved cost to a sandbox from [sandbox.Describe], if it is a run.
func (o *OpenCalls) Describe(box *cretov1.Sandbox) {
	if run := box.GetSession().GetRun(); run != nil {
		run.UnresolvedCost = o.Unresolved(box.GetClaim(), box.GetSession().GetEndReason() != "").String()
	}
}

// Unresolved returns the most that a run's unresolved calls can cost. Once its work has ended, that
// includes every open call: the cost is then read as final, and a dead gateway's calls become
// unresolved only at their deadline.
func (o *OpenCalls) Unresolved(claim uint64, ended bool) (sum unresolved.Cost) {
	if cost, counted := sandbox.CostOfRun(o.View, claim); !counted || cost.Budget != "" && cost.Held == 0 {
		return nil
	}
	if o.byRun == nil {
		o.byRun = map[uint64][]*calls.Call{}
		calls.EachCall(o.View, 0, func(_ uint64, c *calls.Call) bool {
			if run := sandbox.RunOfToken(o.View, c.Token); run != 0 {
				o.byRun[run] = append(o.byRun[run], c)
			}
			return true
		})
	}
	for _, c := range o.byRun[claim] {
		state := kind.CallState{Spare: c.Reservation.Spare > 0, RequestID: c.RequestID, Unresolved: c.Unresolved || o.Now >= c.Deadline()}
		if state.Unresolved || ended && state.IsCall() {
			sum.Add(c.Reservation.Currency, money.Amount(c.Reservation.MaxCost))
		}
	}
	return sum
}
