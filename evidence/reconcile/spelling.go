package reconcile

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
)

var (
	zeroMinor   = regexp.MustCompile(`(\d)\.0(\D|$)`)
	release     = regexp.MustCompile(`-(\d{4}|\d+:\d+)$`)
	twoVersions = regexp.MustCompile(`([\d.]+)-or-([\d.]+)`)
	number      = regexp.MustCompile(`\d+`)
)

// spelling returns a name without word breaks and ".0". Numbers stay apart, so 3.1 is not 31.
func spelling(name string) string {
	parts := modelPart.FindAllString(zeroMinor.ReplaceAllString(name, "$1$2"), -1)
	return strings.ReplaceAll(number.ReplaceAllString(strings.Join(parts, " "), "$0."), " ", "")
}

// spellings returns how a bill can write a model's ID: with or without its vendor and its release.
func spellings(id string) []string {
	id = modelSuffix.ReplaceAllString(unbilledSuffix.ReplaceAllString(strings.ToLower(id), ""), "")
	prefix := modelPrefix.FindStringSubmatch(id)
	vendor, name := prefix[2], id[len(prefix[0]):]
	short := release.ReplaceAllString(name, "")
	return []string{spelling(name), spelling(short), spelling(vendor + name), spelling(vendor + short)}
}

// joinSpellings moves a day's calls that have no charge to the charge without calls that spells
// their model differently. It leaves a name that fits several models.
func joinSpellings(rows map[string]*dayRow) {
	unbilled := map[string][]string{} // keys of rows, by spelling
	for key, r := range rows {
		for _, s := range spellings(r.model) {
			if r.first == nil && !slices.Contains(unbilled[s], key) {
				unbilled[s] = append(unbilled[s], key)
			}
		}
	}
	for _, key := range slices.Sorted(maps.Keys(rows)) {
		r := rows[key]
		if r == nil || r.first == nil || r.high != (usage{}) || r.open > 0 {
			continue
		}
		for _, version := range []string{"$1", "$2"} {
			fits := unbilled[spelling(twoVersions.ReplaceAllString(strings.ToLower(r.model), version))]
			if len(fits) != 1 || rows[fits[0]] == nil {
				continue
			}
			c := rows[fits[0]]
			r.creto, r.low, r.high = r.creto.plus(c.creto), r.low.plus(c.low), r.high.plus(c.high)
			r.open, r.calls, r.rounding = r.open+c.open, r.calls+c.calls, r.rounding+c.rounding
			r.currency = cmp.Or(r.currency, c.currency)
			delete(rows, fits[0])
		}
	}
}
