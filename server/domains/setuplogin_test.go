package domains

import (
	"testing"

	"github.com/creto-systems/creto/access/setuprun"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/ledgertest"
	"github.com/creto-systems/creto/ledger/level"
)

func TestNodesSignForSetupOnlyFromItsLevel(t *testing.T) {
	for _, active := range []uint32{level.LoginSetup - 1, level.LoginSetup} {
		want := active >= level.LoginSetup
		w := newRightsTenant(t, active, true)
		run := w.Submit(w.Event(w.Node, setuprun.Kind, &setuprun.Body{Seen: 1 << 30, Record: someDigest}))[0]
		if run.State != ledger.Sequenced || run.Outcome.Accepted() != want {
			t.Errorf("level %d: got %s for a node's record of a run, want accepted = %t", active, run.Outcome, want)
		}

		f := ledgertest.NewWith(t, ledgertest.Options{Level: active, Config: func(c *ledger.Config) { c.Level = active + 1 }})
		order := f.Sign(f.SystemEvent(f.Node, ledger.KindFinalize, &ledger.FinalizeBody{Level: active + 1}))
		got := f.Apply(&ledger.Command{Type: ledger.CommandActivate, Active: active + 1, Order: order}).(ledger.ActivateResult)
		if raised := got.Active > active; raised != want {
			t.Errorf("level %d: got level %d after a node's order, want raised = %t", active, got.Active, want)
		}
	}
}
