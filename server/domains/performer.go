package domains

import (
	"errors"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter"
	meterkind "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight"
	"github.com/creto-systems/creto/oversight/kind"
)

// performer does what people approve and the ledger itself does: the raise of a quota.
type performer struct{ meter *meter.Meter }

var _ oversight.Performer = performer{}

func (performer) Performs(operation string) bool { return operation == meterkind.Raise }

// Perform raises a quota from the claim on, for as long as people have approved.
func (p performer) Perform(v ledger.View, at ledger.Stamp, op oversight.Operation) ([]ledger.Write, *oversight.PerformRefusal) {
	b, err := meterkind.ParseRaiseParams(op.Parameters)
	if err != nil {
		hint := "the parameters are not those of a raise"
		if bad, ok := errors.AsType[*meterkind.InvalidError](err); ok {
			hint = bad.Error()
		}
		return nil, &oversight.PerformRefusal{Outcome: verify.OutcomeInvalid, Hint: hint}
	}
	write, _, refused := p.meter.Raise(v, at, op.Account, b.Meter, b.Period, meter.Raise{
		By: b.By, Until: at.Time + int64(b.For), Who: op.Agent, Index: v.NextIndex(), Approval: op.Request, Reason: b.Reason,
	})
	if refused != nil {
		return nil, &oversight.PerformRefusal{Outcome: refused.Outcome, Hint: refused.Hint}
	}
	return []ledger.Write{write}, nil
}

// raiseBudget implements oversight.Config.RaiseBudget.
func (p performer) raiseBudget(v ledger.View, earlier []ledger.Write, at int64, b *kind.BudgetRaise, person nhi.ID, request uint64) ([]ledger.Write, *oversight.PerformRefusal) {
	period, _ := meterkind.ParsePeriod(b.Period) // no quota has the zero period
	write, _, refused := p.meter.Raise(meter.Ahead(v, earlier), ledger.Stamp{Time: at}, b.Account, b.Meter, period, meter.Raise{
		By: uint64(b.By), Until: b.Until, Who: person, Index: v.NextIndex(), Approval: request, Reason: "approved request",
	})
	if refused != nil {
		return nil, &oversight.PerformRefusal{Outcome: refused.Outcome, Hint: refused.Hint}
	}
	return []ledger.Write{write}, nil
}
