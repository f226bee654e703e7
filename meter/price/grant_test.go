package price

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

var now = time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)

func TestBurnOrder(t *testing.T) {
	grants := []Grant{
		{ID: "forever"},
		{ID: "ends late", Expires: now.AddDate(1, 0, 0)},
		{ID: "ends soon", Expires: now.AddDate(0, 1, 0)},
		{ID: "one meter", Meters: []string{"gpu"}},
		{ID: "gift", Gift: true},
		{ID: "later", Priority: 1, Gift: true},
		{ID: "rolled over", Priority: 9, Rolled: true},
	}
	var got []string
	for _, g := range slices.SortedFunc(slices.Values(grants), BurnOrder) {
		got = append(got, g.ID)
	}
	if diff := cmp.Diff([]string{"rolled over", "gift", "one meter", "ends soon", "ends late", "forever", "later"}, got); diff != "" {
		t.Errorf("order (-want +got):\n%s", diff)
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
