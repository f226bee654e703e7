package kind

import "testing"

func FuzzDecodeQuotes(f *testing.F) {
	f.Add(EncodeQuotes([]Quote{{Meter: "cost_eur", Cost: 5, Unpriced: []string{"disk"}}, {Meter: "cost_usd", Rates: []Rate{{"tok", 3, 100}}}}))
	f.Add(EncodeQuotes([]Quote{{Meter: "cost_usd", Rates: []Rate{{"tok", 3, 0}}}}))
	f.Fuzz(func(t *testing.T, encoded string) {
		quotes, _ := DecodeQuotes(encoded)
		for _, q := range quotes {
			for _, r := range q.Rates {
				if r.Cost == 0 || r.Per == 0 {
					t.Errorf("got rate %+v, which Apply would divide by", r)
				}
			}
		}
	})
}
