package statement

import (
	"errors"
	"fmt"
	"time"
)

const monthLayout = "2006-01"

// Period is a half-open range of whole UTC days.
type Period struct{ From, To time.Time }

// ParsePeriod parses either a month, or a start and an exclusive end that are dates or months.
func ParsePeriod(month, from, to string) (p Period, err error) {
	switch {
	case month != "" && from+to != "":
		return p, errors.New("a month cannot be combined with --from or --to")
	case month != "":
		p.From, err = parseDay(month, "a month such as 2026-12", monthLayout)
		p.To = p.From.AddDate(0, 1, 0)
		return p, err
	case from == "" || to == "":
		return p, errors.New("the period is missing: pass a month such as 2026-12, or both --from and --to")
	}
	const want = "a date or a month, such as 2026-12-31 or 2026-12"
	if p.From, err = parseDay(from, want, time.DateOnly, monthLayout); err != nil {
		return p, fmt.Errorf("--from %w", err)
	}
	if p.To, err = parseDay(to, want, time.DateOnly, monthLayout); err != nil {
		return p, fmt.Errorf("--to %w", err)
	}
	if !p.From.Before(p.To) {
		return p, fmt.Errorf("--from %s is not before --to %s, which is exclusive", from, to)
	}
	return p, nil
}

func parseDay(text, want string, layouts ...string) (time.Time, error) {
	for _, layout := range layouts {
		// The API counts nanoseconds from 1970 in 63 bits.
		if t, err := time.Parse(layout, text); err == nil && t.Year() > 1970 && t.Year() < 2262 {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("%q is not %s", text, want)
}

// String returns the month, or else the first and the last day, in a form that suits file names.
func (p Period) String() string {
	if p.From.Day() == 1 && p.From.AddDate(0, 1, 0).Equal(p.To) {
		return p.From.Format(monthLayout)
	}
	return p.From.Format(time.DateOnly) + "-to-" + p.To.Add(-1).Format(time.DateOnly)
}
