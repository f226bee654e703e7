package table

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/textfile"
)

// DateOrder says how to read a date such as 01/02/2026.
type DateOrder string

const (
	DayFirst   DateOrder = "dmy"
	MonthFirst DateOrder = "mdy"
)

var (
	// dateAndClock splits an upper-case value into date, hour, minute, second, fraction, AM or PM,
	// and offset.
	dateAndClock = regexp.MustCompile(`^(.+?)(?:T|,? )(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d+))?)? ?([AP]M)? ?(?:Z|UTC|GMT|(?:UTC|GMT)?([+-]\d\d(?::?\d\d)?)(?: UTC)?)?$`)
	// yearLast matches dates whose order of day and month depends on the country.
	yearLast = regexp.MustCompile(`^(\d\d?)[/-](\d\d?)[/-](\d{4})\b`)

	dateLayouts = []string{
		"2006-1-2", "2006/1/2", "2006.1.2", "2.1.2006", "20060102",
		"2 Jan 2006", "2 January 2006", "2-Jan-2006", "Jan 2, 2006", "January 2, 2006", "Jan 2 2006", "January 2 2006",
		"Mon, 2 Jan 2006",
	}
)

// ParseTime parses a date with an optional time of day and offset, or a Unix time in seconds,
// milliseconds, microseconds or nanoseconds. A time without an offset is in UTC, and so is the
// result. If order is empty, a date such as 01/02/2026 yields ErrAmbiguousDate.
func ParseTime(text string, order DateOrder) (time.Time, error) {
	if text == "" {
		return time.Time{}, errEmpty
	}
	for _, layout := range []string{time.RFC3339, time.DateTime} {
		if at, err := time.Parse(layout, text); err == nil {
			return at.UTC(), nil
		}
	}
	if whole, fraction, _ := strings.Cut(strings.Replace(text, ",", ".", 1), "."); isDigits(whole + fraction) {
		if at, ok := unixTime(whole, fraction); ok {
			return at, nil
		}
		if len(whole) == 5 {
			return time.Time{}, fmt.Errorf("%s looks like a spreadsheet's serial date; format the column as YYYY-MM-DD HH:MM:SS", textfile.Quote(text))
		}
	}

	date, clock, valid := strings.ToUpper(strings.Join(strings.Fields(text), " ")), time.Duration(0), true
	if m := dateAndClock.FindStringSubmatch(date); m != nil {
		date = m[1]
		clock, valid = sinceMidnightUTC(m[2], m[3], m[4], m[5], m[6], m[7])
	}
	if m := yearLast.FindStringSubmatch(date); m != nil && m[0] == date {
		day, month := m[1], m[2]
		if order == "" {
			order = revealedOrder(date)
		}
		if order == "" && atoi(day) != atoi(month) {
			return time.Time{}, fmt.Errorf("%w: %s can have the day or the month first", ErrAmbiguousDate, textfile.Quote(text))
		}
		if order == MonthFirst {
			day, month = month, day
		}
		date = m[3] + "-" + month + "-" + day
	}
	for _, layout := range dateLayouts {
		if at, err := time.Parse(layout, date); err == nil && valid {
			return at.Add(clock), nil
		}
	}
	return time.Time{}, fmt.Errorf("%s is not a valid date or time; write it like 2026-07-31 or 2026-07-31T09:30:00+02:00", textfile.Quote(text))
}

// HasOffset reports whether a value that ParseTime accepts means the same in every time zone.
func HasOffset(text string) bool {
	if text = strings.TrimSpace(text); strings.HasSuffix(text, "Z") {
		return true
	}
	if whole, fraction, _ := strings.Cut(strings.Replace(text, ",", ".", 1), "."); isDigits(whole + fraction) {
		return len(whole) >= 10
	}
	_, clock, _ := strings.Cut(text, ":")
	return strings.ContainsAny(clock, "ZzTt+-") // T is in UTC and GMT
}

// revealedOrder returns the only order in which text can be a date, or "".
func revealedOrder(text string) DateOrder {
	if !strings.ContainsAny(text[:min(len(text), 3)], "/-") {
		return ""
	}
	switch m := yearLast.FindStringSubmatch(text); {
	case m == nil:
		return ""
	case atoi(m[1]) > 12:
		return DayFirst
	case atoi(m[2]) > 12:
		return MonthFirst
	}
	return ""
}

// unixTime infers the unit from the number of digits, which is unique from 2001 to 2286.
func unixTime(whole, fraction string) (time.Time, bool) {
	switch len(whole) {
	case 10, 13, 16, 19:
		seconds, _ := strconv.ParseInt(whole[:10], 10, 64)
		return time.Unix(seconds, int64(nanoseconds(whole[10:]+fraction))).UTC(), true
	}
	return time.Time{}, false
}

func sinceMidnightUTC(hour, minute, second, fraction, half, offset string) (time.Duration, bool) {
	h, m, s := atoi(hour), atoi(minute), atoi(second)
	valid := h < 24 && m < 60 && s < 60
	if half != "" {
		valid = valid && h >= 1 && h <= 12
		if h %= 12; half == "PM" {
			h += 12
		}
	}
	if offset != "" {
		hours, minutes := atoi(offset[1:3]), atoi(strings.TrimPrefix(offset[3:], ":"))
		valid = valid && hours < 24 && minutes < 60
		if offset[0] == '-' {
			hours, minutes = -hours, -minutes
		}
		h, m = h-hours, m-minutes
	}
	return time.Duration((h*60+m)*60+s)*time.Second + nanoseconds(fraction), valid
}

// nanoseconds converts the digits of a fraction of a second.
func nanoseconds(fraction string) time.Duration {
	return time.Duration(atoi((fraction + "000000000")[:9]))
}

// atoi converts digits that a pattern matched. An absent part is 0.
func atoi(digits string) int {
	n, _ := strconv.Atoi(digits)
	return n
}
