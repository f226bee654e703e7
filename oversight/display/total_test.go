package display

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/oversight/kind"
)

func TestDescribeTotal(t *testing.T) {
	const reads = ` forbid (principal, action, resource) when { context.totals.paid > 100 };`
	for name, c := range map[string]struct {
		rule   string
		change func(*kind.Total)
		memory []string
		want   string
	}{
		"no unit":     {rule: reads, want: "149100"},
		"whole units": {rule: `@amount("amount: USD")` + reads, want: "149,100.00 USD"},
		"cents":       {rule: `@amount("amount: USD, scale 2")` + reads, want: "1,491.00 USD"},
		"decimals":    {rule: `@amount("amount: USD")` + reads, change: func(t *kind.Total) { t.Decimals = 2 }, want: "1,491.00 USD"},
		"below one":   {rule: reads, change: func(t *kind.Total) { t.Decimals = 7 }, want: "0.0149100"},
		"count":       {rule: `@amount("amount: USD")` + reads, change: func(t *kind.Total) { t.Amount = "" }, want: "149100"},
		"one currency": {
			rule:   `@amount("amount: {currency}, minor units")` + reads,
			change: func(t *kind.Total) { t.GroupBy = []string{"currency"} }, want: "1,491.00 USD",
		},
		"mixed currencies": {rule: `@amount("amount: {currency}, minor units")` + reads, want: "149100"},
		"the agent's unit": {rule: reads, memory: []string{UnitReference + "amount: USD, scale 2"}, want: "149100"},
		"brackets":         {rule: `forbid (principal, action, resource) when { context["totals"]["paid"] > 100 };`, want: "149100"},
		"another total":    {rule: `forbid (principal, action, resource) when { context.totals.paid_out > 100 };`},
	} {
		total := kind.Total{Name: "paid", Amount: "amount", Scope: kind.ScopeAgent, Period: kind.PeriodDay}
		if c.change != nil {
			c.change(&total)
		}
		r := Request{Parameters: []byte(`{"amount":600,"currency":"USD"}`), Rules: []Rule{{ID: "daily", Text: c.rule}}, Memory: c.memory}
		if got, read := DescribeTotal(r, &total, 149100); got.Value != c.want || read != (c.want != "") {
			t.Errorf("%s: got %q, read: %t, want %q", name, got.Value, read, c.want)
		}
	}
}

func TestWindowText(t *testing.T) {
	for window, want := range map[time.Duration]string{
		time.Minute: "1m", 90 * time.Second: "1m30s", 90 * time.Minute: "1h30m", 24 * time.Hour: "24h", 7 * 24 * time.Hour: "7d",
		time.Hour + time.Second: "1h1s",
	} {
		if got := windowText(window); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
