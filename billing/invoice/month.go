package invoice

import "time"

// Month returns the month of the calendar that an instant lies in, in the instant's zone.
func Month(at time.Time) (from, to time.Time) {
	return time.Date(at.Year(), at.Month(), 1, 0, 0, 0, 0, at.Location()), time.Date(at.Year(), at.Month()+1, 1, 0, 0, 0, 0, at.Location())
}

// OneMonth says whether one set of tiers is right for a time: it lies within a month of the calendar in the zone of from, or lasts exactly
// a month, there or in UTC. That of an interim invoice may end sooner.
func OneMonth(from, to time.Time, interim bool) bool {
	_, end := Month(from)
	return !to.After(end) || to.Equal(MonthLater(from)) || to.Equal(MonthLater(from.UTC())) || interim && to.Before(MonthLater(from))
}

// MonthLater is the same day of the next month, or its last.
func MonthLater(at time.Time) time.Time {
	next := at.AddDate(0, 1, 0)
	if next.Day() != at.Day() {
		return next.AddDate(0, 0, -next.Day())
	}
	return next
}
