package price

import (
	"math/rand/v2"
	"testing"
)

// The highest prices of a period's events cover its bill, apart from the fixed part of each charge.
func TestHighestCoversTheBill(t *testing.T) {
	for _, c := range []struct{ charge, ten, fixed string }{
		{`"tiers":[{"price":"1","per":"4"}]`, "2.5", "0"},
		{`"free":{"units":"50"},"tiers":[{"up_to":"100","price":"1"},{"price":"3"}]`, "30", "0"},
		{`"mode":"volume","tiers":[{"up_to":"100","price":"2"},{"price":"1"}]`, "20", "0"},
		{`"tiers":[{"up_to":"100","flat":"5"},{"flat":"50"}]`, "5", "5"},
		{`"tiers":[{"price":"7","per":"100","packages":"up"}]`, "0.7", "7"},
		{`"convert":{"divide":"60","round":"up"},"tiers":[{"price":"6"}],"factor":"2","discount":"50"`, "1", "6"},
		{`"tiers":[{"percent":"10"}],"event":{"fee":"0.5","minimum":"2","maximum":"3"}`, "2", "0"},
		{`"tiers":[{"by_kind":{"a":"1","b":"4"}}]`, "10", "0"},
		{`"tiers":[{"price":"1"}],"commitment":{"amount":"100","overage":[{"price":"1.5"}]}`, "15", "0"},
	} {
		b, err := ParseBook([]byte(`{"id":"b","currency":"USD","effective":"2026-01-01T00:00:00Z","charges":[{"id":"c","meter":"m",` + c.charge + `}]}`))
		if err != nil {
			t.Fatalf("%s: %v", c.charge, err)
		}
		charge, kind := &b.Charges[0], ""
		if charge.ByKind() {
			kind = "a"
		}
		if got := charge.Highest(Int(10), kind).Round(9, HalfUp); got.String() != c.ten {
			t.Errorf("%s: got %s for ten units, want %s", c.charge, got, c.ten)
		}
		r := rand.New(rand.NewPCG(1, 1))
		var events []Event
		covered := MustParse(c.fixed)
		for range 30 {
			e := Event{Units: Int(1 + r.Int64N(40)), Kind: kind}
			events, covered = append(events, e), covered.Add(charge.Highest(e.Units, kind))
			if bill, err := b.Price(charge, []Part{{Events: events}}, Ended); err != nil || covered.Less(bill.Exact) {
				t.Fatalf("%s: got %s after %d events, want at least %s (%v)", c.charge, covered, len(events), bill.Exact, err)
			}
		}
	}
}
