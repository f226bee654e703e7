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

func TestOnlyRangesAcceptDaysAgo(t *testing.T) {
	from, to, err := TimeRange("30d", "24h")
	if err != nil || time.Duration(to-from) != 29*24*time.Hour {
		t.Errorf("got %v, %v, want 29 days", time.Duration(to-from), err)
	}
	for _, text := range []string{"-1d", "1.5d", "d", "99999d", "65535d"} {
		if _, _, err := TimeRange(text, ""); err == nil {
			t.Errorf("--from %s was accepted", text)
		}
	}
	if _, err := ParseTime("--until", "30d", time.Now()); err == nil {
		t.Error("--until 30d was accepted")
	}
}
