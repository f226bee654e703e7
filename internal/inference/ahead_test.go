package inference

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/internal/inference/spares"
	"github.com/creto-systems/creto/internal/inference/wire"
	"github.com/creto-systems/creto/meter/kind"
)

func TestPoolsEndBelowTheFeatureLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := &Gateway{spares: spares.New(nil, func(string) {})}
		key := spares.Key{Holder: &spares.Holder{Limit: new(spares.Limit)}}
		pool := g.spares.Open(key)
		g.spares.Finish(pool, &kind.CallReserveBody{MaxCost: 1}, nil)
		time.Sleep(2 * kind.SpareLifetime)
		if g.checkSpares(t.Context()); g.spares.Open(key) == pool {
			t.Error("got the idle pool again, want a new one")
		}
	})
}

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
