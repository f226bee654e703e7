package messageapi

import (
	"testing"

	"github.com/creto-systems/creto/ledger/refusal/refusaltest"
	"github.com/creto-systems/creto/messaging/kind"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/test/clitest"
)

// The node sets a result's reason, and the SDK adds the causes that every kind of event shares.
func TestRefusals(t *testing.T) {
	clitest.Golden(t, "testdata/refusals.golden", refusaltest.Run(t, []string{kind.Send}, func(c refusaltest.Case) refusaltest.Answer {
		reason := Reason(c.Kind, c.Outcome, c.Detail)
		err := &creto.RefusedError{Kind: c.Kind, Result: &creto.Result{State: creto.StateSequenced, Outcome: c.Outcome, Detail: c.Detail, Reason: reason}}
		a := refusaltest.Answer{Text: err.Error()}
		if hint := err.Hint(); hint != "" {
			a.Text += "\nhint: " + hint
		}
		return a
	}))
}
