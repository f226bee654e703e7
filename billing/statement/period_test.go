package statement

import (
	"strings"
	"testing"
)

func TestParsePeriod(t *testing.T) {
	for _, test := range []struct{ month, from, to, want string }{
		{"2026-12", "", "", "2026-12"},
		{"", "2026-12-01", "2027-01", "2026-12"},
		{"", "2026-10", "2027-01", "2026-10-01-to-2026-12-31"},
		{"2026-13", "", "", `"2026-13" is not a month`},
		{"9999-01", "", "", `"9999-01" is not a month`},
		{"2026-12", "2026-12", "", "a month cannot be combined"},
		{"", "2026-12", "", "the period is missing"},
		{"", "24h", "2027-01", `--from "24h" is not a date`},
		{"", "2026-12", "2026-12-01", "--from 2026-12 is not before"},
	} {
		p, err := ParsePeriod(test.month, test.from, test.to)
		if err == nil && p.String() != test.want || err != nil && !strings.HasPrefix(err.Error(), test.want) {
			t.Errorf("%+v: got %s, %v", test, p, err)
		}
	}
}
