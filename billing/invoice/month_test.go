package invoice

import (
	"testing"
	"time"
)

func TestOneMonth(t *testing.T) {
	day := func(month time.Month, day int) time.Time { return time.Date(2026, month, day, 0, 0, 0, 0, time.UTC) }
	west := time.FixedZone("", -5*3600)
	for _, tt := range []struct {
		from, to      time.Time
		interim, want bool
	}{
		{day(12, 25), day(13, 1), false, true},
		{day(12, 25), day(13, 2), false, false},
		{day(12, 25), day(13, 2), true, true},
		{day(12, 1), day(13, 1).Add(1), true, false},
		{day(11, 15), day(12, 15), false, true},
		{day(1, 31), day(2, 28), false, true},
		{day(1, 31), day(3, 3), false, false},
		{day(12, 1).In(west), day(13, 1), false, true},
		{day(12, 1).In(west), day(12, 9), false, false},
	} {
		if got := OneMonth(tt.from, tt.to, tt.interim); got != tt.want {
			t.Errorf("%s to %s, interim %t: got %t", tt.from, tt.to, tt.interim, got)
		}
	}
}
