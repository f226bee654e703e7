package budgets

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
)

func TestForecast(t *testing.T) {
	const day = float64(24 * time.Hour)
	start := time.Date(2026, time.June, 1, 0, 0, 0, 0, time.UTC).UnixNano()
	after := func(days float64) int64 { return start + int64(days*day) }
	raise := func(by uint64, until float64) func(*meter.Counter) {
		return func(c *meter.Counter) {
			c.Limit, c.Remaining, c.Quota.Raises = c.Limit+by, c.Remaining+by, []meter.Raise{{By: by, Until: after(until)}}
		}
	}
	for name, test := range map[string]struct {
		spent        uint64 // of 1000 in 30 days
		set, now     float64
		change       func(*meter.Counter)
		runsOutAfter float64
		lasts        bool
	}{
		"too fast":                  {spent: 700, now: 7, runsOutAfter: 10},
		"slow enough":               {spent: 200, now: 7, lasts: true},
		"exactly enough":            {spent: 500, now: 15, lasts: true},
		"a tiny rate":               {spent: 1, now: 29, change: func(c *meter.Counter) { c.Remaining = kind.MaxAmount }, lasts: true},
		"nothing spent":             {now: 7},
		"exhausted":                 {spent: 1000, now: 7},
		"a little in the first day": {spent: 100, now: 0.01},
		"half in the first day":     {spent: 500, now: 0.5, runsOutAfter: 1},
		"the first instant":         {spent: 500},
		"the period has ended":      {spent: 900, now: 30},
		"set late, and maybe fast":  {spent: 500, set: 16, now: 20},
		"set late, and surely fast": {spent: 800, set: 16, now: 20, runsOutAfter: 25},
		"set late, and surely slow": {spent: 100, set: 16, now: 20, lasts: true},
		"just set":                  {spent: 1, set: 19.9, now: 20},
		"raised for the period":     {spent: 700, now: 7, change: raise(2000, 30), lasts: true},
		"a raise ends unused":       {spent: 700, now: 7, change: raise(2000, 8), runsOutAfter: 10},
		"a raise ends while in use": {spent: 700, now: 7, change: raise(2000, 12), runsOutAfter: 12},
		"a raise is used up":        {spent: 700, now: 7, change: raise(100, 20), runsOutAfter: 11},
		"overage takes no room":     {spent: 200, now: 7, change: func(c *meter.Counter) { c.Over = 5000 }, lasts: true},
		"credits":                   {spent: 200, now: 7, change: func(c *meter.Counter) { c.Credits = []meter.Credit{{}} }},
		"rolling":                   {spent: 700, now: 7, change: func(c *meter.Counter) { c.Quota.Period = kind.Days }},
		"total":                     {spent: 700, now: 7, change: func(c *meter.Counter) { c.Quota.Period = kind.Total }},
		"throttled":                 {spent: 700, now: 7, change: func(c *meter.Counter) { c.Quota.Mode = kind.Throttle }},
	} {
		c := &meter.Counter{
			Quota: meter.Quota{Period: kind.Month, Mode: kind.Block}, Instance: meter.InstanceAt(kind.Month, 0, time.UTC, start),
			Limit: 1000, Charged: test.spent, Remaining: 1000 - test.spent,
		}
		if test.change != nil {
			test.change(c)
		}
		at, ok := RunsOut(c, after(test.now))
		if ok != (test.runsOutAfter > 0) || ok && time.Duration(at-after(test.runsOutAfter)).Abs() > time.Second {
			t.Errorf("%s: got %t after %.2f days, want %v days", name, ok, float64(at-start)/day, test.runsOutAfter)
		}
		if got := lasts(c, after(test.set), after(test.now)); got != test.lasts {
			t.Errorf("%s: got lasts = %t, want %t", name, got, test.lasts)
		}
	}
}
