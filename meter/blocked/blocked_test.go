package blocked

import (
	"testing"

	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
)

func TestStill(t *testing.T) {
	const resets = 1000
	refusal := &kind.Refusal{Account: nhi.ID{1}, Meter: "cost_usd", Period: kind.Month, Limit: 100, Remaining: 30, Want: 40, ResetsAt: resets}
	for name, c := range map[string]struct {
		change func(*meter.Counter)
		now    int64
		want   bool
	}{
		"nothing has changed":       {func(*meter.Counter) {}, 0, true},
		"a raise that is too small": {func(c *meter.Counter) { c.Remaining = 39 }, 0, true},
		"a raise":                   {func(c *meter.Counter) { c.Remaining = 40 }, 0, false},
		"smaller calls run":         {func(c *meter.Counter) { c.Remaining = 6 }, 0, false},
		"they have used the rest":   {func(c *meter.Counter) { c.Remaining = 5 }, 0, true},
		"the next period":           {func(*meter.Counter) {}, resets, false},
		"a rate limit":              {func(c *meter.Counter) { c.Quota.Mode = kind.Throttle }, 0, false},
		"another period's limit":    {func(c *meter.Counter) { c.Quota.Period = kind.Day }, 0, false},
		"another account's limit":   {func(c *meter.Counter) { c.Account = nhi.ID{2} }, 0, false},
	} {
		counter := &meter.Counter{Account: nhi.ID{1}, Meter: "cost_usd", Limit: 100, Remaining: 30, Quota: meter.Quota{Period: kind.Month, Mode: kind.Block}}
		c.change(counter)
		if got := Still(counter, refusal, c.now); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
