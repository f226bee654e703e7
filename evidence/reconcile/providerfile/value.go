package providerfile

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/internal/table"
	"github.com/creto-systems/creto/internal/textfile"
)

// countBits limits a number of tokens, so that sums do not overflow.
const countBits = 44

// The units of amounts, as the decimal places of a billionth of the currency.
const (
	wholeUnits = 9
	cents      = 7
)

// billionths converts a decimal such as "-1234.5" in wholeUnits or cents.
func billionths(number string, places int) (int64, error) {
	digits, negative := strings.CutPrefix(number, "-")
	whole, fraction, _ := strings.Cut(digits, ".")
	fraction += "0000000000"
	n, err := strconv.ParseUint(whole+fraction[:places], 10, 62)
	if err != nil {
		return 0, fmt.Errorf("the amount %s is too large", textfile.Quote(number))
	}
	if fraction[places] >= '5' {
		n++
	}
	if negative {
		return -int64(n), nil
	}
	return int64(n), nil
}

func currencyCode(text string) (string, error) {
	code := strings.ToUpper(text)
	if code != "" && (len(code) != 3 || strings.ContainsFunc(code, func(c rune) bool { return c < 'A' || c > 'Z' })) {
		return "", fmt.Errorf("%s is not a currency code, such as USD", textfile.Quote(text))
	}
	return strings.Clone(code), nil
}

// inZone corrects a time that package table read from text, which it takes for UTC if text has no
// offset.
func inZone(at time.Time, text string, zone *time.Location) (time.Time, error) {
	if zone == time.UTC || table.HasOffset(text) {
		return at, nil
	}
	if zone == nil {
		return at, fmt.Errorf("%s has no time zone; name the file's zone with --time-zone, such as UTC or Europe/Berlin", textfile.Quote(text))
	}
	// Near a change of the clocks, the offsets before and after it can both fit, or neither.
	var found []time.Time
	for _, near := range []time.Duration{-24 * time.Hour, 24 * time.Hour} {
		_, offset := at.Add(near).In(zone).Zone()
		candidate := at.Add(-time.Duration(offset) * time.Second)
		if _, actual := candidate.In(zone).Zone(); actual == offset {
			found = append(found, candidate)
		}
	}
	if len(found) == 0 || !found[0].Equal(found[len(found)-1]) {
		return at, fmt.Errorf("%s is skipped or repeated when the clocks change in %s; add its offset, or export the file in UTC", textfile.Quote(text), zone)
	}
	return found[0], nil
}
