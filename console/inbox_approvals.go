package console

import (
	"cmp"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/nhi/registry"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/approvalapi"
	"github.com/creto-systems/creto/oversight/display"
	"github.com/creto-systems/creto/oversight/kind"
)

// maxPendingCounted bounds the requests that the overview reads.
const maxPendingCounted = 100

// pendingSummary has the pending requests that can still be used.
type pendingSummary struct {
	Mine        inboxList[pendingRow] // by deadline
	MinePartial bool                  // more can wait for the person than Mine counts
	Others      inboxList[pendingRow] // the newest first
	Partial     bool                  // likewise, of Others and Count
	Count       int
	// Stored means that Count has every pending request of the tenant, because there are too many to check.
	Stored bool
}

type pendingRow struct {
	*oversight.Approval
	AgentName string
	Summary   display.Summary
}

func (c budgetPages) summarizePending(r *request) (out pendingSummary, err error) {
	err = c.cfg.Approvals.Current(r.Context(), r.Tenant, func(state *approvalapi.State) error {
		state.TakeTurns(r.Context(), r.Human)
		add := func(list *inboxList[pendingRow], a *oversight.Approval) {
			list.add(func() pendingRow { return pendingRow{a, identityName(state, a.Agent), state.Summary(a)} })
		}
		filter := queueFilter{viewer: r.Human, involving: r.requestsOf(), state: kind.StatePending, usable: true}
		all, older := filter.list(state, maxPendingCounted)
		filter.waitingFor = r.Human
		mine, olderMine := filter.list(state, maxPendingCounted)
		state.LimitDeadlines(all...)
		state.LimitDeadlines(mine...)
		slices.SortFunc(mine, func(a, b *oversight.Approval) int {
			return cmp.Or(cmp.Compare(a.Deadline, b.Deadline), cmp.Compare(a.ID, b.ID))
		})
		for _, a := range mine {
			add(&out.Mine, a)
		}
		for _, a := range all {
			if !kind.HasID(a.Eligible, r.Human) {
				add(&out.Others, a)
			}
		}
		out.Count = out.Mine.Count + out.Others.Count
		out.Partial = older != 0
		out.MinePartial = olderMine != 0
		out.Stored = out.Partial && filter.involving.IsZero()
		if out.Stored { // keys are much cheaper than requests
			out.Count = 0
			state.Scan(oversight.TableByState, []byte{byte(kind.StatePending)}, nil, false, func(_, _ []byte) bool {
				out.Count++
				return true
			})
		}
		return nil
	})
	return out, err
}

// isUsable reports whether an approval of a pending request could take effect now.
func isUsable(state *approvalapi.State, a *oversight.Approval) bool {
	return !a.ArgumentsErased && !isOrphaned(state, a) && !state.Voided(a)
}

// isOrphaned reports whether a request is pending, but its requester has lost the right to act. The
// ledger keeps it pending until its deadline, and a resumed requester can use it again.
func isOrphaned(state *approvalapi.State, a *oversight.Approval) bool {
	if a.State != kind.StatePending {
		return false
	}
	rv := ledger.RegistryView(state.View)
	requester, err := registry.ResolveIdentity(rv, a.Agent, state.NextIndex())
	if err != nil || requester.Status != registry.Active {
		return true
	}
	if a.Link.IsZero() {
		return false
	}
	chain, err := registry.ResolveChain(rv, a.Link, state.NextIndex())
	return err != nil || chain.Live(state.Info.GetTimeNs()) != nil
}
