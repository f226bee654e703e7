package limits

import (
	"errors"
	"math/rand/v2"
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
		{"5", 6, "write 5USD, or 0.000005USD if"}, {"5", 0, "5"}, {"0", 6, "0"}, {"1.1250", 3, "1125"}, {"1.125", 3, "write 1.1250 or 1125"},
		{"5.0", 6, "5000000"}, {"5usd", 6, "5000000"}, {"1_000.25 USD", 2, "100025"}, {".5", 1, "5"}, {"7.0", 0, "7"},
		{"0.001", 2, "too many decimal places"}, {"1000.000", 0, "too many decimal places"}, {"5EUR", 2, `unit of meter spend is "USD"`},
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

func TestLimitsHaveOneReading(t *testing.T) {
	_, quota := Parse("spend", "3.600s/day")
	_, budget := ParseBudget("1.250USD/month")
	for err, want := range map[error]string{quota: "write 3.6 or 3600", budget: "write 1.25 or 1250"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestSpelledLimitsAreReadBack(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for range 2000 {
		unit := []string{"s", "GiB.s", "USD", "KWD", "1k", "%", "MB/s"}[random.IntN(7)]
		m := Meter{"m", &cretov1.Meter{Unit: unit, Scale: random.Uint32N(10)}}
		want := random.Uint64() >> (1 + random.IntN(63))
		a, err := ParseAmount("limit", m.Spell(want))
		if got, stored := a.Stored(m); err != nil || stored != nil || got != want {
			t.Fatalf("%q at scale %d: got %d, %v, %v; want %d", m.Spell(want), m.Definition.GetScale(), got, err, stored, want)
		}
	}
}

func TestUnreadableMeter(t *testing.T) {
	denied := errors.New("denied")
	for arg, want := range map[string]error{"images=5": nil, "rows=0": nil, "rows=5": denied, "images=2.5": denied, "gpu_seconds=5": denied, "cost_usd=5": denied} {
		meter, text, _ := strings.Cut(arg, "=")
		a, _ := ParseAmount("amount", text)
		if _, err := a.Unchecked(meter, denied); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", arg, err, want)
		}
	}
}
