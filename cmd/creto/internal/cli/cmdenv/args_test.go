package cmdenv

import (
	"testing"
	"time"
)

func TestParseTime(t *testing.T) {
	now := time.Date(2026, 11, 25, 8, 0, 0, 0, time.UTC)
	for text, want := range map[string]string{
		"2026-11-01": "2026-11-01T00:00:00Z", "2026-11-01T10:00:00+01:00": "2026-11-01T09:00:00Z", "90m": "2026-11-25T06:30:00Z", "0s": "2026-11-25T08:00:00Z",
		"yesterday": "", "-5m": "", "": "",
	} {
		got, err := ParseTime("t", text, now)
		if (err == nil) != (want != "") || err == nil && got.UTC().Format(time.RFC3339) != want {
			t.Errorf("time %q: got %v, %v, want %q", text, got, err, want)
		}
	}
}
