package timeline

import (
	"fmt"
	"time"
)

// Day returns the start and the end of the calendar day of t, in t's time zone.
func Day(t time.Time) (from, to time.Time) {
	year, month, day := t.Date()
	return startOfDay(year, month, day, t.Location()), startOfDay(year, month, day+1, t.Location())
}

func startOfDay(year int, month time.Month, day int, zone *time.Location) time.Time {
	t := time.Date(year, month, day, 0, 0, 0, 0, zone)
	if t.Day() != time.Date(year, month, day, 12, 0, 0, 0, zone).Day() { // the clocks skip midnight
		_, t = t.ZoneBounds()
	}
	return t
}

// ParseTime parses today, yesterday, a date, or a date and a time. A day means its start. Text
// without an offset is in the time zone of now.
func ParseTime(text string, now time.Time) (time.Time, error) {
	year, month, day := now.Date()
	switch text {
	case "today":
		return startOfDay(year, month, day, now.Location()), nil
	case "yesterday":
		return startOfDay(year, month, day-1, now.Location()), nil
	}
	for _, layout := range []string{time.DateOnly, "2006-01-02T15:04", "2006-01-02T15:04:05", time.RFC3339Nano} {
		// The API counts nanoseconds from 1970 in 63 bits, and takes 0 for no bound.
		if t, err := time.Parse(layout, text); err == nil && t.Year() > 1970 && t.Year() < 2262 {
			if layout == time.DateOnly {
				return startOfDay(t.Year(), t.Month(), t.Day(), now.Location()), nil
			}
			return time.ParseInLocation(layout, text, now.Location())
		}
	}
	return time.Time{}, fmt.Errorf("%q is not today, yesterday or a date from 1971 to 2261, such as 2027-01-31", text)
}

// Zone returns an IANA time zone. Empty means UTC.
func Zone(name string) (*time.Location, error) {
	zone, err := time.LoadLocation(name)
	if err != nil || name == "Local" {
		return nil, fmt.Errorf("%q is not a time zone, such as UTC or Europe/Berlin", name)
	}
	return zone, nil
}
