package gateway

import (
	"testing"

	"github.com/creto-systems/creto/gateway/spares"
	"github.com/creto-systems/creto/gateway/wire"
	"github.com/creto-systems/creto/meter/kind"
)

// Reading a large budget sets MaxOutput to the call's own limit.
func TestCallThatReadItsBudgetGetsASpare(t *testing.T) {
	g := &grant{pool: new(spares.Pool), quote: &quote{reservation: &kind.CallReserveBody{MaxCost: 1}}, limits: wire.Limits{MaxOutput: 128_000}}
	if g.nextCall() == nil {
		t.Error("got no spare on a large budget")
	}
	if g.tight = true; g.nextCall() != nil {
		t.Error("got a spare on a tight budget")
	}
}
