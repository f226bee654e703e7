package report

import "time"

// Option is one choice of a selector.
type Option struct{ Value, Label string }

// Periods returns the ranges that a report offers besides custom dates.
func (*Spend) Periods() []Option {
	return []Option{
		{"24h", "24 hours"}, {"7d", "7 days"}, {"30d", "30 days"},
		{"month", "This month"}, {"last-month", "Last month"}, {"12m", "12 months"},
	}
}

const (
	day          = 24 * time.Hour
	maxRangeDays = 731
)

// Range is a half-open interval of commit time in UTC.
type Range struct{ From, To time.Time }

// LastDay returns the last instant in the range.
func (r Range) LastDay() time.Time { return r.To.Add(-1) }

// Dates describes the range.
func (r Range) Dates() string {
	if r.To.Sub(r.From) <= day {
		return r.From.Format("Jan 2, 15:04") + " to " + r.To.Format("Jan 2, 15:04, 2006 (UTC)")
	}
	return r.From.Format("Jan 2, 2006") + " to " + r.LastDay().Format("Jan 2, 2006 (UTC)")
}

// parseRange returns the range of a period, or of two inclusive dates if period is empty.
func parseRange(period, first, last string, now time.Time) (Range, error) {
	tomorrow := now.Truncate(day).Add(day)
	month := time.Date(now.Year(), now.Month(), 1, 0, 0, 0, 0, time.UTC)
	switch period {
	case "24h":
		end := now.Truncate(time.Hour).Add(time.Hour)
		return Range{end.Add(-day), end}, nil
	case "7d":
		return Range{tomorrow.Add(-7 * day), tomorrow}, nil
	case "30d":
		return Range{tomorrow.Add(-30 * day), tomorrow}, nil
	case "month":
		return Range{month, month.AddDate(0, 1, 0)}, nil
	case "last-month":
		return Range{month.AddDate(0, -1, 0), month}, nil
	case "12m":
		return Range{month.AddDate(0, -11, 0), month.AddDate(0, 1, 0)}, nil
	case "":
	default:
		return Range{}, inputErrorf("The period %q is unknown.", period)
	}
	r, err := parseDays(first, last, now)
	if err == nil && r.To.Sub(r.From) > maxRangeDays*day {
		return Range{}, inputErrorf("A report covers at most %d days.", maxRangeDays)
	}
	return r, err
}

// parseDays returns the range of two inclusive dates.
func parseDays(first, last string, now time.Time) (Range, error) {
	from, err := parseTime("first day", first)
	if err != nil {
		return Range{}, err
	}
	to, err := parseTime("last day", last)
	r := Range{from.Truncate(day), to.Truncate(day).Add(day)}
	switch {
	case err != nil:
		return Range{}, err
	case first == "" || last == "":
		return Range{}, InputError("Enter both the first and the last day.")
	case !r.To.After(r.From):
		return Range{}, InputError("The last day is before the first day.")
	case r.From.After(now):
		return Range{}, InputError("The first day is in the future.")
	}
	return r, nil
}

// parseTime parses the value of a date or datetime-local input as UTC. Empty text is the zero time.
func parseTime(field, text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	for _, layout := range []string{time.DateOnly, "2006-01-02T15:04", "2006-01-02T15:04:05"} {
		// The API counts nanoseconds from 1970 in 63 bits, and takes 0 for no bound.
		if t, err := time.Parse(layout, text); err == nil && t.Year() > 1970 && t.Year() < 2262 {
			return t, nil
		}
	}
	return time.Time{}, inputErrorf("The %s %q is not a date from 1971 to 2261, such as 2027-01-31.", field, text)
}

// interval is the range of one bar.
type interval struct {
	Range
	label, tick string
}

// intervals divides a range into hours, days or calendar months.
func (r Range) intervals() (unit string, list []interval) {
	unit, label, tick := "month", "January 2006", "Jan 2006"
	next := func(t time.Time) time.Time { return time.Date(t.Year(), t.Month()+1, 1, 0, 0, 0, 0, time.UTC) }
	switch length := r.To.Sub(r.From); {
	case length <= day:
		unit, label, tick = "hour", "Jan 2, 15:04", "15:04"
		next = func(t time.Time) time.Time { return t.Add(time.Hour) }
	case length <= 62*day:
		unit, label, tick = "day", "Jan 2, 2006", "Jan 2"
		next = func(t time.Time) time.Time { return t.Add(day) }
	}
	for from := r.From; from.Before(r.To); from = next(from) {
		list = append(list, interval{Range{from, next(from)}, from.Format(label), from.Format(tick)})
	}
	list[len(list)-1].To = r.To
	return unit, list
}
