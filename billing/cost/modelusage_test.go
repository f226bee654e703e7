package cost

import (
	"testing"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/price"
)

func TestCallWithSeveralMetersCountsOnce(t *testing.T) {
	counter := make(callCounter)
	var got ModelUsage
	for _, c := range []invoice.Cost{
		{Group: "chat", Meter: kind.TokensCacheRead, Events: 2, Units: price.Int(1000)},
		{Group: "chat", Meter: kind.TokensInput, Charge: "short", Events: 3, Units: price.Int(200)},
		{Group: "chat", Meter: kind.TokensInput, Charge: "long", Events: 1, Units: price.Int(30)},
		{Group: "chat", Meter: kind.TokensOutput, Events: 4, Units: price.Int(4)},
		{Group: "chat", Meter: kind.WebSearches, Events: 9, Units: price.Int(9)},
		{Group: "embedding", Meter: kind.TokensInput, Events: 5, Units: price.Int(50000)},
	} {
		got = got.plus(counter.add(&c))
	}
	if got.Calls != 9 || got.Tokens.String() != "51234" {
		t.Errorf("got %d calls and %s tokens, want 9 and 51234", got.Calls, got.Tokens)
	}
}
