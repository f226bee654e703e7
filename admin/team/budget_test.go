package team

import (
	"fmt"
	"testing"

	"github.com/creto-systems/creto/meter/budgets"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/limits"
	"github.com/creto-systems/creto/meter/money"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func TestBudgetEdit(t *testing.T) {
	parse := func(text string) *meter.QuotaBody {
		b, err := money.ParseBudget(text)
		if err != nil {
			return nil
		}
		b.Thresholds = budgets.DefaultThresholds()
		return &b
	}
	describe := func(b *meter.QuotaBody) string {
		if b == nil {
			return ""
		}
		return fmt.Sprint(b.Limit/1e9, "/", b.Period.Span(b.Last), " ", b.Mode)
	}
	observing := *parse("5USD/month")
	observing.Mode = meter.Observe
	var stored limits.Counters
	for _, b := range []meter.QuotaBody{observing, *parse("2USD/7d")} {
		c := &cretov1.Counter{Meter: b.Meter, LimitSet: b.Limit, Period: b.Period.Span(b.Last), Mode: b.Mode.String()}
		for _, percent := range b.Thresholds {
			c.Thresholds = append(c.Thresholds, uint32(percent))
		}
		stored = append(stored, c)
	}
	for _, c := range []struct {
		old, new    string
		keep        bool
		set, remove string
	}{
		{old: "2USD/7d", new: "2USD/7d"},
		{old: "5USD/month", new: "5USD/month", keep: true},
		{old: "5USD/month", new: "5USD/month", set: "5/month block"},
		{old: "5USD/month", new: "9USD/month", keep: true, set: "9/month observe"},
		{old: "2USD/7d", new: "2USD/14d", set: "2/14d block"},
		{old: "5USD/month", new: "1USD/day", keep: true, set: "1/day block", remove: "0/month remove"},
		{old: "2USD/7d", remove: "0/7d remove"},
		{old: "1USD/day"}, // somebody has removed it
	} {
		plan := BudgetEdit{Old: parse(c.old), New: parse(c.new), KeepOptions: c.keep}.Plan(stored)
		if set, remove := describe(plan.Set), describe(plan.Remove); set != c.set || remove != c.remove {
			t.Errorf("%+v: got %q and %q", c, set, remove)
		}
	}
}
