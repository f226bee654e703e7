package report

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/billing/invoice"
	"github.com/creto-systems/creto/meter/price"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

var now = time.Date(2027, 3, 31, 14, 30, 0, 0, time.UTC)

func TestRanges(t *testing.T) {
	for _, c := range []struct{ period, first, last, want string }{
		{"24h", "", "", "2027-03-30T15:00:00Z 2027-03-31T15:00:00Z 24 hour"},
		{"7d", "", "", "2027-03-25 2027-04-01 7 day"},
		{"month", "", "", "2027-03-01 2027-04-01 31 day"},
		{"last-month", "", "", "2027-02-01 2027-03-01 28 day"},
		{"12m", "", "", "2026-04-01 2027-04-01 12 month"},
		{"", "2027-01-05", "2027-01-05", "2027-01-05 2027-01-06 24 hour"},
		{"", "2026-10-31", "2027-02-10", "2026-10-31 2027-02-11 5 month"},
		{"week", "", "", `The period "week" is unknown.`},
		{"", "2027-01-05", "", "Enter both the first and the last day."},
		{"", "2027-01-05", "2027-01-04", "The last day is before the first day."},
		{"", "2027-04-01", "2027-04-02", "The first day is in the future."},
		{"", "2020-01-01", "2027-01-01", "A report covers at most 731 days."},
		{"", "2027-02-30", "2027-03-01", `The first day "2027-02-30" is not a date from 1971 to 2261, such as 2027-01-31.`},
	} {
		r, err := parseRange(c.period, c.first, c.last, now)
		got := fmt.Sprint(err)
		if err == nil {
			unit, list := r.intervals()
			got = fmt.Sprint(cliTime(r.From), " ", cliTime(r.To), " ", len(list), " ", unit)
		}
		if got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

// FuzzRange checks that the intervals of every accepted range cover it exactly.
func FuzzRange(f *testing.F) {
	f.Add("12m", "", "")
	f.Add("", "2026-10-31", "2027-02-10T09:00")
	f.Add("", "0001-01-01", "9999-12-31")
	f.Fuzz(func(t *testing.T, period, first, last string) {
		r, err := parseRange(period, first, last, now)
		if _, ok := errors.AsType[InputError](err); ok {
			return
		}
		_, list := r.intervals()
		at := r.From
		for _, in := range list {
			if !in.From.Equal(at) || !in.To.After(at) {
				t.Fatalf("got interval %v, want one from %v", in.Range, at)
			}
			at = in.To
		}
		if !at.Equal(r.To) || len(list) > 62 {
			t.Fatalf("got %d intervals until %v, want at most 62 until %v", len(list), at, r.To)
		}
	})
}

func TestAmounts(t *testing.T) {
	for _, c := range []struct{ exact, currency, text, full string }{
		{"1234.5", "USD", "1,234.50", ""},
		{"79.525", "USD", "79.53", "79.525"},
		{"999.9999", "USD", "1,000.00", "999.9999"},
		{"0", "USD", "0.00", ""},
		{"0.0000002", "USD", "<0.01", "0.0000002"},
		{"-0.004", "EUR", ">-0.01", "-0.004"},
		{"-1200.25", "JPY", "-1,200", "-1,200.25"},
		{"0.4", "JPY", "<1", "0.4"},
		{"0.123456789", "KWD", "0.123", "0.123456789"},
	} {
		if diff := cmp.Diff(Amount{c.exact, c.text, c.full}, NewAmount(price.MustParse(c.exact), c.currency)); diff != "" {
			t.Error(diff)
		}
	}
}

func TestInvoiceLines(t *testing.T) {
	step := func(part, units, unitPrice, amount string) invoice.Step {
		return invoice.Step{Part: part, Step: string(price.StepUnits), Units: units, Rate: invoice.Rate{Price: price.MustParse(unitPrice)}, Amount: amount}
	}
	doc := invoice.Invoice{Net: "1.50", Items: []invoice.Item{
		{Charge: "in", Meter: "llm_tokens_input", Units: "2000000", Amount: "0.3", Steps: []invoice.Step{step("batch", "2000000", "0.00000015", "0.3")}},
		{Charge: "searches", Meter: "searches", Units: "30", Amount: "1.2", Steps: []invoice.Step{step("a", "10", "0.1", "1"), step("b", "20", "0.01", "0.2")}},
	}}
	want := []invoice.Row{
		{Name: "in", About: "llm_tokens_input · batch", Quantity: "2,000,000", Price: "0.15 per 1M", Amount: "0.30"},
		{Name: "searches", Quantity: "30", Amount: "1.20", Parts: []invoice.Row{
			{Name: "a", Quantity: "10", Price: "0.10", Amount: "1.00"}, {Name: "b", Quantity: "20", Price: "0.01", Amount: "0.20"},
		}},
	}
	got, err := invoiceLines(doc)
	if diff := cmp.Diff(want, got); diff != "" || err != nil || !doc.Items[0].Steps[0].Rate.Per.IsZero() {
		t.Errorf("got error %v, a changed document or other rows:\n%s", err, diff)
	}
}

func TestCostOverTimeAddsUp(t *testing.T) {
	_, days := Range{now.Truncate(day), now.Truncate(day).Add(3 * day)}.intervals()
	for _, c := range []struct {
		name    string
		rate    func(units int64) int64
		want    []string
		queries int
	}{
		{"linear", func(n int64) int64 { return 2 * n }, []string{"20", "20", "20"}, 3},
		{"15 free units", func(n int64) int64 { return max(0, n-15) }, []string{"0", "5", "10"}, 5},
		{"minimum", func(n int64) int64 { return max(25, n) }, []string{"25", "0", "5"}, 5},
		{"volume discount", func(n int64) int64 { return n * (3 - n/30*2) }, []string{"30", "30", "-30"}, 5},
	} {
		queries := 0
		bars, err := costOverTime(days, costs{"m": price.Int(c.rate(30))}, func(r Range) (costs, error) {
			queries++
			return costs{"m": price.Int(c.rate(10 * int64(r.To.Sub(r.From)/day)))}, nil // 10 units a day
		})
		var got []string
		for _, bar := range bars {
			got = append(got, bar.sum().String())
		}
		if err != nil || !slices.Equal(got, c.want) || queries != c.queries {
			t.Errorf("%s: got %v from %d queries (%v), want %v from %d", c.name, got, queries, err, c.want, c.queries)
		}
	}
}

func TestChartStacksOnlyPositiveValues(t *testing.T) {
	_, days := Range{now.Truncate(day), now.Truncate(day).Add(4 * day)}.intervals()
	n := price.Int
	c := newChart("day", "USD", days, []string{"a", "b"}, [][]price.Decimal{{n(10), n(25)}, {n(-5), n(20)}})
	var got []string
	for _, bar := range c.Bars {
		for _, s := range bar.Segments {
			got = append(got, fmt.Sprintf("%s: %s+%s", s.Amount.Exact, s.Y, s.Height))
		}
	}
	if want := []string{"10: 75+25", "25: 12.5+62.5", "-5: +", "20: 50+50"}; !slices.Equal(got, want) {
		t.Errorf("segments: got %q, want %q", got, want)
	}
	if top := c.YTicks[len(c.YTicks)-1]; top != (Tick{"0", "40"}) || !c.Negative || c.Peak.Text != "35.00" || c.Series[0].Amount.Exact != "5" {
		t.Errorf("got %+v, want an axis up to 40, a negative value, a peak of 35 and a total of 5 for a", c)
	}
}

func TestByCostKeepsSubtrees(t *testing.T) {
	var rows []*cretov1.AccountCost
	for i, total := range []string{"3", "1", "2", "9", "4", "4", "5"} {
		rows = append(rows, &cretov1.AccountCost{Depth: []uint32{0, 1, 1, 0, 1, 2, 1}[i], Total: total})
	}
	var got []string
	for _, r := range byCost(rows, new(decimals)) {
		got = append(got, fmt.Sprint(r.GetDepth(), ":", r.GetTotal()))
	}
	if want := []string{"0:9", "1:5", "1:4", "2:4", "0:3", "1:2", "1:1"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
