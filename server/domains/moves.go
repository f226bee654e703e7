package domains

import (
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/oversight"
)

// endingRequests makes an event that moves an account also end the requests to its old team.
// The result must be wrapped by the outbox, which counts the notices.
func (d *Domains) endingRequests(kinds []ledger.Kind) []ledger.Kind {
	for i := range kinds {
		kinds[i].Handler = mover{kinds[i].Handler, d.Oversight}
	}
	return kinds
}

// mover is a handler that can move accounts.
type mover struct {
	ledger.Handler
	oversight *oversight.Oversight
}

func (h mover) Tables() []ledger.Table {
	return slices.Concat(h.Handler.Tables(), h.oversight.Tables())
}

// Tally implements ledger.Tallier. No tally moves an account.
func (h mover) Tally(v ledger.View, kind string) ledger.Tally {
	return ledger.TallyOf(h.Handler, v, kind)
}

func (h mover) Restored(v ledger.View, r ledger.Restore) ledger.Decision {
	return passRestore(h.Handler, v, r)
}

func (h mover) Decide(v ledger.View, ev *ledger.Event, at ledger.Stamp) ledger.Decision {
	d := h.Handler.Decide(v, ev, at)
	if account, moved := meter.MovedAccount(d.Writes); moved && d.Outcome.Accepted() {
		for _, ended := range []ledger.Decision{
			h.oversight.EndBudgetRequests(v, account, at.Time),
			h.oversight.EndTeamRequests(v, meter.Ahead(v, d.Writes), account, at.Time),
		} {
			d.Writes = append(d.Writes, ended.Writes...)
			d.Timers = append(d.Timers, ended.Timers...)
			d.Leaves = append(d.Leaves, ended.Leaves...)
		}
	}
	return d
}
