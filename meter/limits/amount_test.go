package limits

import (
	"strconv"
	"strings"
	"testing"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func spend(scale uint32) Meter { return Meter{"spend", &cretov1.Meter{Unit: "USD", Scale: scale}} }

func storedAmount(text string, scale uint32) (uint64, error) {
	a, err := ParseAmount("limit", text)
	if err != nil {
		return 0, err
	}
	return a.Stored(spend(scale))
}

func TestAmounts(t *testing.T) {
	for _, tt := range []struct {
		text  string
		scale uint32
		want  string
	}{
		{"5", 6, "5"}, {"5.0", 6, "5000000"}, {"5usd", 6, "5000000"}, {"1_000.25 USD", 2, "100025"}, {".5", 1, "5"}, {"7.0", 0, "7"},
		{"0.001", 2, "too many decimal places"}, {"1.000", 0, "too many decimal places"}, {"5EUR", 2, `unit of meter spend is "USD"`},
		{"5k", 0, `is in "k"`}, {"0,5", 2, "not a whole number"}, {"-1", 2, "not a whole number"}, {"USD", 2, "not a whole number"},
		{"9223372036855.0", 6, "stores at most 9223372036854.775807 USD"},
	} {
		n, err := storedAmount(tt.text, tt.scale)
		if err == nil && strconv.FormatUint(n, 10) != tt.want || err != nil && (!strings.Contains(tt.want, " ") || !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%q at scale %d: got %d, %v; want %s", tt.text, tt.scale, n, err, tt.want)
		}
	}
}

func FuzzAmount(f *testing.F) {
	f.Add("1_0.25 usd")
	f.Fuzz(func(t *testing.T, text string) {
		n, err := storedAmount(text, 2)
		if err != nil {
			return
		}
		echo := spend(2).InUnit(n)
		if again, err := storedAmount(echo, 2); err != nil || again != n {
			t.Errorf("%q is echoed as %q: got %d, %v; want %d", text, echo, again, err, n)
		}
	})
}

func FuzzParse(f *testing.F) {
	f.Add("3600s/day")
	f.Add("1_000 / 7d")
	f.Add("5/hours")
	f.Fuzz(func(t *testing.T, text string) {
		l, err := Parse("spend", text)
		if l.Quota.Account[0] = 1; err == nil && l.Quota.Check() != nil {
			t.Errorf("%q: got the invalid quota %+v", text, l.Quota)
		}
	})
}
