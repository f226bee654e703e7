package invoice

import (
	"testing"
	"time"

	"github.com/creto-systems/creto/meter/kind"
)

func TestResolveTermsCountsLocalDays(t *testing.T) {
	for _, zone := range []string{"UTC", "Europe/Berlin", "America/Los_Angeles", "Pacific/Auckland", "Pacific/Honolulu", "Pacific/Kiritimati"} {
		loc, err := time.LoadLocation(zone)
		if err != nil {
			t.Fatal(err)
		}
		for month := time.January; month <= time.December; month++ {
			from, to := Month(time.Date(2028, month, 15, 0, 0, 0, 0, loc))
			days := to.AddDate(0, 0, -1).Day()
			terms := &kind.TermsBody{Discounts: []kind.Discount{{Name: "whole", Amount: "50"}, {Name: "part", Percent: "10", From: from.AddDate(0, 0, 20).UnixNano()}}}
			got := ResolveTerms(terms, "EUR", from.UnixNano(), from.UnixNano(), to.UnixNano()).Discounts
			if got[0].Amount.String() != "50" || got[1].Days != (Days{20, days - 20, days}) {
				t.Errorf("%s, %s: got %s and %+v, want 50 and the days from the 21st", zone, month, got[0].Amount, got[1].Days)
			}
		}
	}
}
