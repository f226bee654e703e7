package cmdenv

import (
	"testing"
	"time"
)

func TestRemaining(t *testing.T) {
	for d, want := range map[time.Duration]string{
		-time.Second:                   "0s",
		90500 * time.Millisecond:       "1m30s",
		4*time.Minute + 10*time.Second: "4 minutes",
		47 * time.Hour:                 "47 hours",
		7*24*time.Hour - time.Minute:   "6 days",
	} {
		if got := Remaining(d); got != want {
			t.Errorf("Remaining(%v) = %q, want %q", d, got, want)
		}
	}
}
