package price

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

var now = time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)

func left(grants []Grant) map[string]string {
	out := map[string]string{}
	for _, g := range grants {
		out[g.ID] = g.Left.String()
	}
	return out
}

func TestDrawOrder(t *testing.T) {
	grants := []Grant{
		{ID: "forever", Left: d("10")},
		{ID: "ends late", Left: d("10"), Expires: now.AddDate(1, 0, 0)},
		{ID: "ends soon", Left: d("10"), Expires: now.AddDate(0, 1, 0)},
		{ID: "one meter", Left: d("10"), Meters: []string{"gpu"}},
		{ID: "gift", Left: d("10"), Gift: true},
		{ID: "later", Left: d("10"), Priority: 1, Gift: true},
		{ID: "rolled over", Left: d("10"), Priority: 9, Rolled: true},
		{ID: "over", Left: d("10"), Expires: now},
		{ID: "not yet", Left: d("10"), Effective: now.Add(1)},
	}
	want := []string{"rolled over", "gift", "one meter", "ends soon", "ends late", "forever", "later"}
	for i, id := range want {
		after, over := Draw(grants, now, "gpu", Int(int64(10*i+5)))
		if got := left(after)[id]; got != "5" || !over.IsZero() {
			t.Errorf("after %d: got %s of %q left, want 5", 10*i+5, got, id)
		}
	}
	after, over := Draw(grants, now, "cpu", Int(100))
	if !over.Equal(Int(40)) || left(after)["one meter"] != "10" || left(after)["over"] != "10" || left(after)["not yet"] != "10" {
		t.Errorf("of 100 for another meter: got %s over and %v left, want 40 over", over, left(after))
	}
	if !Balance(grants, now).Equal(Int(70)) || left(grants)["gift"] != "10" {
		t.Error("drawing changed the grants it was given")
	}
}

func TestNewPeriods(t *testing.T) {
	used, over := Draw([]Grant{{ID: "daily", Left: d("100"), Renews: p("100")}}, now, "", d("120"))
	renewed, over := Renew(used, now, over)
	if diff := cmp.Diff(map[string]string{"daily": "80"}, left(renewed)); diff != "" || !over.IsZero() {
		t.Errorf("renewed after an overage of 20, still %s over (-want +got):\n%s", over, diff)
	}
	for _, c := range []struct{ left, over, want string }{{"90", "0", "50"}, {"10", "0", "20"}, {"0", "5", "15"}} {
		rolled, _ := Roll([]Grant{{ID: "g", Left: d(c.left)}}, now, Rollover{Least: d("20"), Most: p("50")}, d(c.over))
		if got := left(rolled)["g"]; got != c.want {
			t.Errorf("%s left and %s over, rolled into 20 to 50: got %s, want %s", c.left, c.over, got, c.want)
		}
	}
	if rolled, _ := Roll([]Grant{{ID: "ended", Left: d("9"), Expires: now}}, now, Rollover{}, Decimal{}); len(rolled) != 0 {
		t.Errorf("a grant that has ended: got %v, want none", rolled)
	}
}

func TestDue(t *testing.T) {
	th := Thresholds{Steps: []Decimal{d("2"), d("5"), d("7")}, Every: p("10")}
	for _, c := range []struct{ spent, billed, want string }{
		{"1.9", "0", "0"}, {"2.2", "0", "2.2"}, {"4.4", "2.2", "0"}, {"6.6", "2.2", "4.4"}, {"8.8", "6.6", "2.2"}, {"16", "8.8", "0"},
		{"17", "8.8", "8.2"}, {"30.8", "8.8", "22"},
	} {
		if got := th.Due(d(c.spent), d(c.billed)); !got.Equal(d(c.want)) {
			t.Errorf("spent %s, billed %s: got %s, want %s", c.spent, c.billed, got, c.want)
		}
	}
	b := &Book{Currency: "EUR"}
	if got := b.Change(d("100"), d("30"), 17, 31); !got.Equal(d("-38.39")) {
		t.Errorf("from 100 to 30 with 17 of 31 days left: got %s, want -38.39", got)
	}
	if got := b.Taxes(d("38.7097"), []Tax{{"vat", d("20")}, {"city", d("1.5")}}); !got[0].Equal(d("7.74")) || !got[1].Equal(d("0.58")) {
		t.Errorf("taxes on 38.71: got %v, want 7.74 and 0.58", got)
	}
}

func TestAggregations(t *testing.T) {
	values := []Decimal{d("3"), d("9"), d("1.5")}
	for a, want := range map[Aggregation]string{
		AggregateSum: "13.5", AggregateCount: "3", AggregateMax: "9", AggregateMin: "1.5", AggregateLatest: "1.5",
	} {
		if got, known := a.Of(values); !known || !got.Equal(d(want)) {
			t.Errorf("%s: got %s, want %s", a, got, want)
		}
	}
	if _, known := Aggregation("median").Of(values); known {
		t.Error("median: got known")
	}
	seats := Unique([]Presence{{"a", false}, {"a", false}, {"b", false}, {"a", true}, {"a", true}, {"a", false}})
	if got := sum(seats); !got.Equal(Int(2)) {
		t.Errorf("present in the end: got %s, want 2", got)
	}
	// Half of the period at 2, half at 6; what comes after the end does not count.
	if got := WeightedSum(d("2"), []Change{{5, d("4")}, {12, d("100")}}, 10); !got.Equal(Int(4)) {
		t.Errorf("weighted sum: got %s, want 4", got)
	}
}

func TestTopUp(t *testing.T) {
	for _, c := range []struct {
		rule          TopUp
		balance, want string
	}{
		{TopUp{Below: d("10"), Add: p("50")}, "10", "0"},
		{TopUp{Below: d("10"), Add: p("50")}, "9.99", "50"},
		{TopUp{Below: d("10"), To: p("100")}, "-5", "105"},
		{TopUp{Below: d("10")}, "1", "0"},
	} {
		if got := c.rule.Due(d(c.balance)); !got.Equal(d(c.want)) {
			t.Errorf("%+v at %s: got %s, want %s", c.rule, c.balance, got, c.want)
		}
	}
}

func TestRest(t *testing.T) {
	b, c := book(t, `{"tiers": [{"price": 10}], "minimum": 100, "maximum": 200}`)
	for _, line := range []struct{ billed, units, want string }{{"50", "3", "50"}, {"90", "3", "30"}, {"190", "3", "10"}, {"250", "3", "0"}} {
		rest := c.Rest(d(line.billed))
		bill, err := b.Price(&rest, Total(d(line.units)), Ended)
		if err != nil || !bill.Amount.Equal(d(line.want)) {
			t.Errorf("%s billed before, %s units at 10, 100 to 200: got %s, %v, want %s", line.billed, line.units, bill.Amount, err, line.want)
		}
	}
}
