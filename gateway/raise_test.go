package gateway

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/meter/kind"
)

func TestSuggestedRaiseCoversSpendAboveTheLimit(t *testing.T) {
	for excess, want := range map[uint64]string{0: "+4USD/month", 4e9: "+8USD/month"} {
		got := raiseCommand(&kind.Refusal{Meter: "cost_usd", Period: kind.Month, Limit: 5e9, Charged: 5e9, Excess: excess, Want: 3.03e9})
		if !strings.Contains(got, want) {
			t.Errorf("excess %d: got %q, want %s", excess, got, want)
		}
	}
}
